// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command demo plays the worked example on a local control plane: an agent loses its first response, and still does
// the work only once. Run it in the root of the repository, after make control-plane build.
package main

import (
	"context"
	"log"
	"os"

	"github.com/delegation-dev/delegation-operator/hack/demo/play"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
)

func main() {
	log.SetFlags(0)
	commands := map[string]func(context.Context, play.Options) error{
		"up": play.Up, "ui": play.RestartUI, "down": play.Down,
	}
	if len(os.Args) != 2 || commands[os.Args[1]] == nil {
		log.Fatal("usage: demo up|ui|down")
	}
	options := play.Options{Root: ".", StateDir: ".local/demo", Cluster: controlplane.Local, Out: os.Stdout}
	if err := commands[os.Args[1]](context.Background(), options); err != nil {
		log.Fatal("demo: ", err)
	}
}
