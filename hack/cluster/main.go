// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command cluster starts and stops the local control plane. Run it from the repository root.
package main

import (
	"context"
	"log"
	"os"

	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
)

var commands = map[string]func(context.Context, controlplane.Options) error{
	"up":   controlplane.Up,
	"down": controlplane.Down,
}

func main() {
	log.SetFlags(0)

	if len(os.Args) != 2 || commands[os.Args[1]] == nil {
		log.Fatal("usage: cluster up|down")
	}

	run := commands[os.Args[1]]
	if err := run(context.Background(), controlplane.Local); err != nil {
		log.Fatal("cluster: ", err)
	}
}
