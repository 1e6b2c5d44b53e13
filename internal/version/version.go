// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package version provides the --version flag that all programs share.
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
	if release != "" {
		return release
	}

	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return info.Main.Version
}

// AddFlag adds --version, which prints the version and exits.
func AddFlag(flags *flag.FlagSet) {
	flags.BoolFunc("version", "Print the version and exit.", func(string) error {
		fmt.Println(String())
		os.Exit(0)
		return nil
	})
}
