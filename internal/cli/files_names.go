// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os"
	"path/filepath"
	"slices"
)

// distinctFileName returns the name under which a file is sent. That is its base name, unless another of the paths has
// the same one. It is then the path from the working directory, or from a common parent if a file is outside of that.
func distinctFileName(location string, paths []string) string {
	name := filepath.Base(location)
	absolute, _ := filepath.Abs(location) // the file has been read

	var namesakes []string
	for _, path := range paths {
		if other, _ := filepath.Abs(path); filepath.Base(path) == name && other != absolute {
			namesakes = append(namesakes, other)
		}
	}
	if len(namesakes) == 0 {
		return name
	}
	namesakes = append(namesakes, absolute)

	root, _ := os.Getwd()
	if !containsAll(root, namesakes) {
		root = absolute
	}
	for !containsAll(root, namesakes) && filepath.Dir(root) != root {
		root = filepath.Dir(root)
	}

	relative, _ := filepath.Rel(root, absolute) // root is a parent
	return filepath.ToSlash(relative)
}

func containsAll(dir string, paths []string) bool {
	return !slices.ContainsFunc(paths, func(path string) bool {
		relative, err := filepath.Rel(dir, path)
		return err != nil || !filepath.IsLocal(relative)
	})
}
