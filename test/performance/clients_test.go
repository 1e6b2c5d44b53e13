// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

func TestEachCommandOfThePluginHasACase(t *testing.T) {
	commands := listCommands(t)
	if !slices.Contains(commands, "agent add") {
		t.Fatalf("commands = %q, want all commands and their subcommands", commands)
	}

	for _, command := range commands {
		label := regexp.MustCompile("^`" + pluginProgram.name + " " + command + "[ `]")
		if !slices.ContainsFunc(clientCases, func(c clientCase) bool { return label.MatchString(c.ours.label) }) {
			t.Errorf("the command %q has no row in clientCases", command)
		}
	}
}

// commandLine matches a command and its summary in the plugin's help.
var commandLine = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +[A-Z]`)

// listCommands returns the plugin's commands below a parent, or the parent itself if it has none.
func listCommands(t *testing.T, parent ...string) (commands []string) {
	t.Helper()

	args := append(slices.Clone(parent), "--help")
	help, err := exec.CommandContext(t.Context(), testenv.Binary(t, pluginProgram.file), args...).Output()
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}

	_, usage, _ := strings.Cut(string(help), "Usage:")
	for _, match := range commandLine.FindAllStringSubmatch(usage, -1) {
		if name := match[1]; name != "help" {
			commands = append(commands, listCommands(t, append(slices.Clone(parent), name)...)...)
		}
	}

	if len(commands) == 0 {
		return []string{strings.Join(parent, " ")}
	}
	return commands
}

func TestClientsBenchmarkReportsEachCaseAtTinySize(t *testing.T) {
	for _, file := range []string{"bin/notifier", pythonInterpreter} {
		if _, err := os.Stat(filepath.Join(harness.Root(t), file)); err != nil {
			t.Skipf("%v: make bench-clients builds it", err)
		}
	}
	lab := newLab(t, options{size: 0.003, rounds: 1})

	lab.measureClients()

	if got, want := len(lab.results.rows), len(clientCases)+1; got != want {
		t.Errorf("got %d rows, want %d: one for each case, and one for the idle tabs", got, want)
	}
	for position, values := range lab.results.values {
		if !isMeasurement(values[0]) {
			t.Errorf("%v = %v, want a finite number that isn't negative", position, values[0])
		}
	}
}
