// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command demo runs the worked example on a local control plane: an agent loses its first response, and still does
// the work only once. It then claims work that it hasn't done, and that job fails. Run the command from the repository
// root, after make control-plane build.
package main

import (
	"context"
	"log"
	"os"

	"github.com/delegation-dev/delegation-operator/hack/demo/play"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
)

var commands = map[string]func(context.Context, play.Options) error{
	"up":   play.Up,
	"ui":   play.RestartUI,
	"down": play.Down,
}

func main() {
	log.SetFlags(0)

	if len(os.Args) != 2 || commands[os.Args[1]] == nil {
		log.Fatal("usage: demo up|ui|down")
	}

	run := commands[os.Args[1]]
	options := play.Options{Root: ".", StateDir: ".local/demo", Cluster: controlplane.Local, Out: os.Stdout}
	if err := run(context.Background(), options); err != nil {
		log.Fatal("demo: ", err)
	}
}
