// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package httpserver_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

const url = "http://127.0.0.1:41234"

func TestAnnounce(t *testing.T) {
	t.Run("prints the URL", func(t *testing.T) {
		announce(t, "")
	})

	t.Run("writes the URL to a file", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "address")

		announce(t, file)

		expectOnlyURLFile(t, file)
	})

	t.Run("replaces an existing file", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "address")
		if err := os.WriteFile(file, []byte("old\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		announce(t, file)

		expectOnlyURLFile(t, file)
	})

	t.Run("fails if the directory is missing", func(t *testing.T) {
		err := httpserver.Announce(url, filepath.Join(t.TempDir(), "missing", "address"), io.Discard)

		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got the error %v, want %v", err, fs.ErrNotExist)
		}
	})
}

// announce calls Announce, and expects it to print the URL.
func announce(t *testing.T, file string) {
	t.Helper()

	var out bytes.Buffer
	if err := httpserver.Announce(url, file, &out); err != nil {
		t.Fatal(err)
	}

	if want := httpserver.AnnouncePrefix + url + "\n"; out.String() != want {
		t.Errorf("printed %q, want %q", out.String(), want)
	}
}

// expectOnlyURLFile checks that the file holds the URL, and that no temporary file is left beside it.
func expectOnlyURLFile(t *testing.T, file string) {
	t.Helper()

	content, err := os.ReadFile(file)
	if want := url + "\n"; err != nil || string(content) != want {
		t.Errorf("the file holds %q (error %v), want %q", content, err, want)
	}

	entries, err := os.ReadDir(filepath.Dir(file))
	if err != nil || len(entries) != 1 {
		t.Errorf("the directory holds %v (error %v), want one file", entries, err)
	}
}
