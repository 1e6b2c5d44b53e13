// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package play

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
)

// demo runs commands like a shell with set -e: the first error cancels ctx, and later steps become no-ops.
type demo struct {
	Options
	ctx    context.Context
	cancel context.CancelCauseFunc
	// programs keeps the demo's logs and pid files apart from the control plane's.
	programs controlplane.Options
}

func newDemo(ctx context.Context, o Options) *demo {
	o.Cluster.Out = io.Discard

	d := &demo{Options: o, programs: o.Cluster}
	d.programs.StateDir = o.StateDir
	d.ctx, d.cancel = context.WithCancelCause(ctx)

	return d
}

// check aborts the demo if err is not nil.
func (d *demo) check(err error) {
	if err != nil {
		d.cancel(err)
	}
}

func (d *demo) err() error { return context.Cause(d.ctx) }

func (d *demo) printf(format string, args ...any) {
	if d.err() == nil {
		_, _ = fmt.Fprintf(d.Out, format, args...)
	}
}

func (d *demo) printTitle(title string) { d.printf("\n=== %s\n", title) }

// printVerified prints a statement if it holds, and aborts the demo otherwise.
func (d *demo) printVerified(holds bool, statement string) {
	if !holds {
		d.check(fmt.Errorf("expected, but not true: %s", statement))
	}

	d.printf("%s\n", statement)
}

// start runs a program from the bin directory in the background.
func (d *demo) start(name string, args ...string) {
	if d.err() == nil {
		d.check(d.programs.Start(name, filepath.Join(d.Root, "bin", name), args...))
	}
}

var urlLine = regexp.MustCompile(`(?m)^http://\S+$`)

// waitForURL waits until a program has written a URL into a file, and returns the URL.
func (d *demo) waitForURL(program, file string) (url string) {
	hasURL := func(context.Context) bool {
		text, _ := os.ReadFile(file) // it may not exist yet
		url = string(urlLine.Find(text))
		return url != ""
	}
	d.check(d.programs.Await(d.ctx, hasURL, program))

	return url
}

// newCommand returns a command that finds the cluster, kubectl and the plugin from any directory.
func (d *demo) newCommand(program string, args ...string) *exec.Cmd {
	searchPath := []string{d.absPath(filepath.Join(d.Root, "bin")), d.absPath(d.Cluster.Assets), os.Getenv("PATH")}

	cmd := exec.CommandContext(d.ctx, program, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+d.absPath(d.Cluster.Kubeconfig), "PATH="+strings.Join(searchPath, ":"))
	cmd.Stderr = d.Out

	return cmd
}

func (d *demo) absPath(path string) string {
	abs, err := filepath.Abs(path)
	d.check(err)

	return abs
}

// runSampleCommands runs the commands in a sample's comment, so that the demo does what the sample documents.
func (d *demo) runSampleCommands(path string) {
	text, err := os.ReadFile(filepath.Join(d.Root, path))
	d.check(err)

	var script string
	for line := range strings.Lines(string(text)) {
		if command, isCommand := strings.CutPrefix(line, "#   "); isCommand {
			script += command
		}
	}

	shell := d.newCommand("bash", "-e", "-c", script)
	shell.Dir = d.Root
	if err := shell.Run(); err != nil {
		d.check(fmt.Errorf("the commands of %s: %w", path, err))
	}
}

// kubectl runs kubectl and returns its output. It shows only errors and warnings.
func (d *demo) kubectl(args ...string) []byte {
	output, err := d.newCommand(filepath.Join(d.Cluster.Assets, "kubectl"), args...).Output()
	if err != nil {
		d.check(fmt.Errorf("kubectl %s: %w; the logs are in %s", strings.Join(args, " "), err, d.StateDir))
	}

	return output
}

func (d *demo) delegation(name string) v1alpha1.Delegation {
	output := d.kubectl("get", "delegation", name, "--output=json")

	var delegation v1alpha1.Delegation
	d.check(json.Unmarshal(output, &delegation))

	return delegation
}

func (d *demo) waitForPhase(want v1alpha1.Phase, names ...string) {
	args := []string{"wait", "delegation", "--timeout=1m", "--for=jsonpath={.status.phase}=" + string(want)}
	d.kubectl(append(args, names...)...)
}
