// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// pythonInterpreter has the requirements of examples/python-service.
const pythonInterpreter = "bin/venvs/examples/python-service/bin/python"

// pythonService is a running clients_service.py. A service imports its libraries only once, so that isn't measured.
type pythonService struct {
	calls   io.Writer
	answers *bufio.Reader
}

// python makes a call of clients_service.py.
func python(call string) action {
	return action{label: "Python's `" + call + "`", run: func(b *clientBench) {
		_, err := fmt.Fprintln(b.python.calls, strings.Join(b.expand(call), " "))
		b.must(err)

		if _, err := b.python.answers.ReadString('\n'); err != nil {
			b.t.Fatalf("the Python service has ended during %q: %v", call, err)
		}
	}}
}

func (b *clientBench) startPython() (stop func()) {
	root := harness.Root(b.t)
	script := filepath.Join(root, "test/performance/clients_service.py")
	command := exec.CommandContext(b.ctx, filepath.Join(root, pythonInterpreter), "-B", script, b.namespace)
	command.Stderr = os.Stderr

	calls, err := command.StdinPipe()
	b.must(err)
	answers, err := command.StdoutPipe()
	b.must(err)
	b.must(command.Start())

	b.python = &pythonService{calls: calls, answers: bufio.NewReader(answers)}
	python("result done-job").run(b)

	return func() {
		b.must(calls.Close())
		b.must(command.Wait())
	}
}
