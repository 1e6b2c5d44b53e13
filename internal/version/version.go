// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package version gives all programs the same --version.
package version

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
)

// release is set by the linker: see Dockerfile and .goreleaser.yaml.
var release string

// String returns the release, such as v1.2.3. For other builds it returns the module version that Go recorded.
func String() string {
	if info, ok := debug.ReadBuildInfo(); ok && release == "" {
		return info.Main.Version
	}
	return release
}

// AddFlag adds --version, which prints the version and exits.
func AddFlag(flags *flag.FlagSet) {
	flags.BoolFunc("version", "Print the version and exit.", func(string) error {
		fmt.Println(String())
		os.Exit(0)
		return nil
	})
}
