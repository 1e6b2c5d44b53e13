// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestEmptyFlagIsAnError(t *testing.T) {
	for name, c := range allCommands() {
		c.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
			if flag.Annotations[clearableAnnotation] != nil {
				return
			}

			t.Run(name+" --"+flag.Name, func(t *testing.T) {
				runInEmptyCluster(t, nil, name, "--"+flag.Name+"=").expectError(t, "--"+flag.Name)
			})
		})
	}
}

func TestEmptyArgumentIsAnError(t *testing.T) {
	for _, name := range commandsWith(t, "text") {
		t.Run(name, func(t *testing.T) {
			runInEmptyCluster(t, nil, name, "job", " ").expectError(t, "an argument is empty")
		})
	}
}

func TestEmptyTextFromStandardInputIsAnError(t *testing.T) {
	for _, name := range commandsWith(t, "text", "file") {
		t.Run(name, func(t *testing.T) {
			runInEmptyCluster(t, strings.NewReader("\n"), name+" job --text -").expectError(t, "empty")
		})
	}
}

func TestTimeoutWithoutWaitIsAnError(t *testing.T) {
	for _, name := range commandsWith(t, "wait", "timeout") {
		t.Run(name, func(t *testing.T) {
			got := runInEmptyCluster(t, nil, name+" job --wait=false --timeout 5s")

			got.expectError(t, "--timeout has no effect without --wait")
		})
	}
}

func TestWaitInADryRunCausesAWarning(t *testing.T) {
	for _, name := range commandsWith(t, "wait", "dry-run") {
		t.Run(name, func(t *testing.T) {
			runInEmptyCluster(t, nil, name+" job --wait --dry-run=client").expectWarning(t, "a dry run doesn't wait")
		})
	}
}

func TestOverriddenFlagCausesAWarning(t *testing.T) {
	for _, name := range commandsWith(t, "agent") {
		t.Run(name, func(t *testing.T) {
			runInEmptyCluster(t, nil, name+" --agent a --agent b").expectWarning(t, "--agent is given more than once")
		})
	}
}

func TestSettingThatACopyWouldIgnoreIsAnError(t *testing.T) {
	runInEmptyCluster(t, nil, "create --from job --input-timeout 1h").expectError(t, "input-timeout")
}

func TestPipedInputIsReportedAndNotRead(t *testing.T) {
	for _, name := range commandsWith(t, "file") {
		t.Run(name, func(t *testing.T) {
			stdin := newPipe(t, "a diff")

			got := runInEmptyCluster(t, stdin, name+" job --text Review")

			got.expectWarning(t, "standard input isn't part of the message. To send it, add --file -")
			if n, err := stdin.Read(make([]byte, 10)); n != len("a diff") {
				t.Errorf("%d bytes are left in the pipe, want all: %v", n, err)
			}
		})
	}
}

func TestPipedInputThatIsSentCausesNoWarning(t *testing.T) {
	got := runInEmptyCluster(t, newPipe(t, "a diff"), "create --agent reviewer --file - --dry-run=client")

	if got.code != 0 || got.stderr != "" {
		t.Errorf("got exit code %d and %q, want 0 and no message", got.code, got.stderr)
	}
}

func TestEmptyPipeCausesNoWarning(t *testing.T) {
	got := runInEmptyCluster(t, newPipe(t, ""), "create --agent reviewer --text Review --dry-run=client")

	if got.code != 0 || got.stderr != "" {
		t.Errorf("got exit code %d and %q, want 0 and no message", got.code, got.stderr)
	}
}

func newPipe(t *testing.T, content string) *os.File {
	t.Helper()

	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = reader.Close() })

	if _, err := writer.WriteString(content); err != nil {
		t.Fatal(err)
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}

	return reader
}
