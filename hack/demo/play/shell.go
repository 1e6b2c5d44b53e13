// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package play

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/hack/cluster/controlplane"
)

// demo runs commands like a shell with set -e: the first error cancels ctx, and later steps run and print nothing.
type demo struct {
	Options
	ctx    context.Context
	cancel context.CancelCauseFunc
	// programs keeps the demo's logs and pid files apart from the control plane's.
	programs controlplane.Options
}

func newDemo(ctx context.Context, o Options) *demo {
	o.Cluster.Out = o.Out
	d := &demo{Options: o, programs: o.Cluster}
	d.programs.StateDir = o.StateDir
	d.ctx, d.cancel = context.WithCancelCause(ctx)
	return d
}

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

// conclude prints a statement if it is true, and fails otherwise.
func (d *demo) conclude(isTrue bool, statement string) {
	if !isTrue {
		d.check(fmt.Errorf("expected, but not true: %s", statement))
	}
	d.printf("%s\n", statement)
}

// printCommand prints a command as a person would type it.
func (d *demo) printCommand(line string, args ...string) {
	for _, arg := range args {
		if strings.ContainsAny(arg, ` {}[]\$`) {
			arg = "'" + arg + "'"
		}
		line += " " + arg
	}
	d.printf("$ %s\n", line)
}

// start runs a program of bin in the background.
func (d *demo) start(name string, args ...string) {
	if d.err() == nil {
		path := filepath.Join(d.Root, "bin", name)
		d.printCommand(path, append(args, "&")...)
		d.check(d.programs.Start(name, path, args...))
	}
}

var urlLine = regexp.MustCompile(`(?m)^http://\S+$`)

// awaitURL waits until a program has written a URL into a file, and returns the URL.
func (d *demo) awaitURL(program, file string) (url string) {
	d.check(d.programs.Await(d.ctx, func(context.Context) bool {
		text, _ := os.ReadFile(file)
		url = string(urlLine.Find(text))
		return url != ""
	}, program))
	return url
}

// newKubectl returns a kubectl command that finds the cluster and the plugin.
func (d *demo) newKubectl(ctx context.Context, args ...string) *exec.Cmd {
	bin, err := filepath.Abs(filepath.Join(d.Root, "bin"))
	d.check(err)
	cmd := exec.CommandContext(ctx, filepath.Join(d.Cluster.Assets, "kubectl"), args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+d.Cluster.Kubeconfig, "PATH="+bin+":"+os.Getenv("PATH"))
	return cmd
}

// kubectl runs a command and shows it with its output.
func (d *demo) kubectl(args ...string) {
	d.printCommand("kubectl", args...)
	d.printf("%s", d.query(args...))
}

// query runs kubectl and returns its output. It shows only errors and warnings.
func (d *demo) query(args ...string) []byte {
	cmd := d.newKubectl(d.ctx, args...)
	cmd.Stderr = d.Out
	output, err := cmd.Output()
	if err != nil {
		d.check(fmt.Errorf("kubectl %s: %w", strings.Join(args, " "), err))
	}
	return output
}

func (d *demo) get(name string) (delegation v1alpha1.Delegation) {
	d.check(json.Unmarshal(d.query("get", "delegation", name, "--output=json"), &delegation))
	return delegation
}

func (d *demo) showFields(name, jsonPath string) {
	d.kubectl("get", "delegation", name, "--output", "jsonpath="+jsonPath+`{"\n"}`)
}

// watchUntil shows the table of Delegations as it changes, until the named ones have reached a phase.
func (d *demo) watchUntil(want v1alpha1.Phase, names ...string) {
	d.printf("waiting up to a minute for %s to be %s\n", strings.Join(names, " and "), want)
	d.printCommand("kubectl get delegations --watch")
	ctx, cancel := context.WithTimeout(d.ctx, time.Minute)
	defer cancel()
	cmd := d.newKubectl(ctx, "get", "delegations", "--watch")
	output, err := cmd.StdoutPipe()
	if d.check(errors.Join(err, cmd.Start())); d.err() != nil {
		return
	}
	shown := map[string]string{}
	for rows := bufio.NewScanner(output); len(names) > 0 && rows.Scan(); {
		cells := strings.Fields(rows.Text())
		switch len(cells) {
		case 3: // no status yet
			cells = slices.Insert(cells, 2, "", "", "")
		case 5: // no task yet
			cells = slices.Insert(cells, 3, "")
		}
		if len(cells) < 6 {
			continue
		}
		// kubectl prints a row for every write, and shifts its columns when the first task id appears.
		name, phase, age := cells[0], v1alpha1.Phase(cells[2]), cells[5]
		if row := fmt.Sprintf("%-23s %-9s %-15s %-38s %-15s", name, cells[1], phase, cells[3], cells[4]); row != shown[name] {
			shown[name] = row
			d.printf("%s %s\n", row, age)
		}
		names = slices.DeleteFunc(names, func(n string) bool { return n == name && phase == want })
	}
	cancel()
	_ = cmd.Wait() // killed by cancel
	if len(names) > 0 {
		d.check(fmt.Errorf("%s is not %s; see kubectl describe delegation %[1]s and %[3]s/*.log", names[0], want, d.StateDir))
	}
}
