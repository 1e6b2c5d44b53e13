// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

// This file ensures that input without an effect causes an error or a warning. Its rules apply to every command.

const (
	// repeatableAnnotation marks a flag whose values add up. Of any other flag, only the last value counts.
	repeatableAnnotation = "repeatable"
	// clearableAnnotation marks a flag that may be empty.
	clearableAnnotation = "clearable"
	// requiresAnnotation names the flag without which another has no effect.
	requiresAnnotation = "requires"
)

// markFlagsRepeatable allows flags to be given several times, and says so in their help.
func markFlagsRepeatable(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		utilruntime.Must(flags.SetAnnotation(name, repeatableAnnotation, []string{"true"}))
		flags.Lookup(name).Usage += "; may be repeated"
	}
}

// markFlagClearable allows a flag to be empty, and says so in its help.
func markFlagClearable(flags *pflag.FlagSet, name string) {
	utilruntime.Must(flags.SetAnnotation(name, clearableAnnotation, []string{"true"}))
	flags.Lookup(name).Usage += "; empty for none"
}

// markFlagRequires makes a flag an error unless another one is in effect.
func markFlagRequires(c *cobra.Command, flag, required string) {
	utilruntime.Must(c.Flags().SetAnnotation(flag, requiresAnnotation, []string{required}))
}

// checkInput runs before each command. commandLine is what the command's flags and arguments were parsed from.
func (p *plugin) checkInput(c *cobra.Command, args, commandLine []string) error {
	if c.Name() == cobra.ShellCompRequestCmd {
		return nil // the line is still being typed
	}
	if slices.ContainsFunc(args, isBlank) {
		return fmt.Errorf("an argument is empty: %s", c.UseLine())
	}

	given, err := givenValues(c, commandLine)
	c.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
		if values := given[flag.Name]; len(values) > 0 {
			err = errors.Join(err, p.checkFlag(c, flag, values))
		}
	})

	if p.isDryRun() && given["wait"] != nil {
		p.note("warning: a dry run doesn't wait")
	}
	return err
}

// givenValues returns all values of each flag on the command line. The flags themselves don't keep them.
func givenValues(c *cobra.Command, commandLine []string) (map[string][]string, error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(c.Flags())

	given := map[string][]string{}
	err := flags.ParseAll(commandLine, func(flag *pflag.Flag, value string) error {
		given[flag.Name] = append(given[flag.Name], value)
		return nil
	})

	return given, err
}

func (p *plugin) checkFlag(c *cobra.Command, flag *pflag.Flag, values []string) error {
	// An unset variable in a script must not select every job, drop a messageId, or start a task without a text.
	if slices.ContainsFunc(values, isBlank) && flag.Annotations[clearableAnnotation] == nil {
		return fmt.Errorf("--%s is empty; specify a value, or omit the flag", flag.Name)
	}

	for _, required := range flag.Annotations[requiresAnnotation] {
		if !isInEffect(c.Flags().Lookup(required)) {
			return fmt.Errorf("--%s has no effect without --%s", flag.Name, required)
		}
	}

	if len(slices.Compact(values)) > 1 && flag.Annotations[repeatableAnnotation] == nil {
		p.note("warning: --%s is given more than once, and only its last value counts", flag.Name)
	}
	return nil
}

func isBlank(text string) bool {
	return strings.TrimSpace(text) == ""
}

func isInEffect(flag *pflag.Flag) bool {
	if flag.Value.Type() == "bool" {
		return flag.Value.String() == "true"
	}
	return flag.Changed
}

// warnOfUnreadInput warns if content is piped into a command that sends a message without it. Reading the pipe unasked
// would hang in a CI job, and swallow the input of a shell loop.
func (p *plugin) warnOfUnreadInput(args []string) {
	isRequested := p.hasReadStdin || slices.Contains(args, stdinArgument)
	if !isRequested && mayHaveContent(p.In) {
		p.note("warning: standard input isn't part of the message. To send it, add --file -")
	}
}

// mayHaveContent reports whether a stream is a pipe or a file that isn't known to be empty.
func mayHaveContent(stream any) bool {
	file, ok := stream.(*os.File)
	if !ok {
		return false
	}

	info, err := file.Stat()
	if err != nil {
		return false
	}
	if info.Mode().IsRegular() {
		return info.Size() > 0
	}

	return info.Mode()&fs.ModeNamedPipe != 0 && !isAtEOF(file)
}
