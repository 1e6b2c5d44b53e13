// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package httpserver

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// AnnouncePrefix begins the line by which a program says where it listens; the base URL follows.
const AnnouncePrefix = "listening on "

// Announce writes the line to w and, where file is not empty, the URL to file. The file appears complete or not at all, so
// that a waiting process never reads half an address. It returns the errors of the file system and of w.
func Announce(url, file string, w io.Writer) error {
	if file != "" {
		half := filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+".new")
		if err := os.WriteFile(half, []byte(url+"\n"), 0o644); err != nil {
			return err
		}
		if err := os.Rename(half, file); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(w, AnnouncePrefix+url)
	return err
}
