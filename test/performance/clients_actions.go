// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// waitTime is how long a case waits for jobs that never finish.
const waitTime = 5 * time.Second

// action is one side of a clientCase. Its run ends the benchmark if the client fails.
type action struct {
	// label is Markdown.
	label string
	run   func(*clientBench)
}

// program is an executable in bin/.
type program struct{ name, file string }

var (
	pluginProgram   = program{name: "kubectl delegation", file: "kubectl-delegation"}
	kubectlProgram  = program{name: "kubectl", file: "k8s/kubectl"}
	notifierProgram = program{name: "notifier", file: "notifier"}
)

func (p program) label(line string) string { return "`" + p.name + " " + line + "`" }

func plugin(line string) action { return commands(pluginProgram, line) }

func kubectl(lines ...string) action { return commands(kubectlProgram, lines...) }

// commands runs a program once for each line.
func commands(p program, lines ...string) action {
	var labels []string
	for _, line := range lines {
		labels = append(labels, p.label(line))
	}

	return action{label: strings.Join(labels, ", "), run: func(b *clientBench) {
		for _, line := range lines {
			b.must(b.execute(p, line))
		}
	}}
}

// kubectlTimeout runs a kubectl command that is meant to reach its timeout.
func kubectlTimeout(line string) action {
	return action{label: kubectlProgram.label(line), run: func(b *clientBench) {
		if err := b.execute(kubectlProgram, line); !strings.Contains(fmt.Sprint(err), "timed out") {
			b.t.Fatalf("kubectl %s: got the error %v, want a timeout", line, err)
		}
	}}
}

// startOf runs a server until it prints that it is ready.
func startOf(p program, line, ready string) action {
	return action{label: p.label(line) + ", until it is ready,", run: func(b *clientBench) {
		b.startProgram(p, line, ready).Kill()
	}}
}

// whileBatchFinishes starts a command, completes the jobs of the batch, and waits until the command has shown that.
func whileBatchFinishes(p program, line string) action {
	return action{label: p.label(line), run: func(b *clientBench) {
		process := b.startProgram(p, line, "\n")
		defer process.Kill()

		b.finishBatch()

		b.await(p.label(line)+" has shown the whole batch", func() bool {
			return !process.Running() || strings.Count(process.Output(), string(v1alpha1.PhaseCompleted)) >= len(b.batch)
		})
		if !process.Running() && process.ExitCode() != 0 {
			b.t.Fatalf("%s has ended with the code %d", p.label(line), process.ExitCode())
		}
	}}
}

func (b *clientBench) execute(p program, line string) error {
	var stderr bytes.Buffer
	command := exec.CommandContext(b.ctx, testenv.Binary(b.t, p.file), b.expand(line)...)
	command.Stderr = &stderr

	if err := command.Run(); err != nil {
		return fmt.Errorf("%s: %w: %s", p.label(line), err, &stderr)
	}
	return nil
}

// startProgram returns once a program has printed a text.
func (b *clientBench) startProgram(p program, line, text string) *harness.Process {
	process := harness.StartProcess(b.t, testenv.Binary(b.t, p.file), b.expand(line)...)
	b.await(p.label(line)+" has started", func() bool {
		if !process.Running() {
			b.t.Fatalf("%s has ended early", p.label(line))
		}
		return strings.Contains(process.Output(), text)
	})
	return process
}

// expand splits a command line at its spaces, and replaces the placeholders and the names of files.
func (b *clientBench) expand(line string) []string {
	placeholders := strings.NewReplacer(
		"URL", b.cardURL,
		"BATCH", strings.Join(b.batch, " "),
		"TIMEOUT", fmt.Sprint(max(b.scaleTime(waitTime), time.Second).Seconds(), "s"),
	)

	args := strings.Fields(placeholders.Replace(line))
	for i, arg := range args {
		if strings.HasSuffix(arg, ".json") {
			args[i] = filepath.Join(b.dir, arg)
		}
	}
	return args
}

// service is a program that runs during a case. Its start isn't measured.
type service struct {
	run func(*clientBench) (stop func())
}

var (
	operator     = &service{run: (*clientBench).startOperator}
	webUI        = &service{run: (*clientBench).startWebUI}
	pythonClient = &service{run: (*clientBench).startPython}
)

// start does nothing for a nil service.
func (s *service) start(b *clientBench) (stop func()) {
	b.removeScratch()
	if s == nil {
		return func() {}
	}
	return s.run(b)
}

// startOperator returns once a manager has loaded all jobs, which it does before it sends the first.
func (b *clientBench) startOperator() (stop func()) {
	b.startManager(testenv.Binary(b.t, "manager"))
	b.createTemplate(scratchPrefix+"first", instant, v1alpha1.PhaseCompleted)
	return b.stopManager
}
