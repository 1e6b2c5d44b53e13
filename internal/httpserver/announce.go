// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package httpserver

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// AnnouncePrefix precedes the base URL in the line that Announce prints.
const AnnouncePrefix = "listening on "

// Announce publishes a server's base URL, which other processes can't predict if the server listens on port 0.
// It prints the URL to w and, unless file is empty, writes it to that file. It returns any error from either write.
func Announce(url, file string, w io.Writer) error {
	if file != "" {
		if err := writeAtomically(file, url+"\n"); err != nil {
			return err
		}
	}

	_, err := fmt.Fprintln(w, AnnouncePrefix+url)
	return err
}

// writeAtomically ensures that a process waiting for the file never reads partial content.
func writeAtomically(file, content string) error {
	temporary := filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+".new")
	if err := os.WriteFile(temporary, []byte(content), 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, file)
}
