// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package save writes files into one directory, and never outside of it.
package save

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ErrExists says that a file already exists.
var ErrExists = errors.New("the file is there already")

// Dir writes files into one directory. os.Root refuses names and symbolic links that lead out of it.
type Dir struct {
	root *os.Root
	// Overwrite replaces existing files.
	Overwrite bool
}

// Open creates the directory if it is missing.
func Open(path string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	return &Dir{root: root}, nil
}

// Close releases the directory.
func (d *Dir) Close() error { return d.root.Close() }

// Write writes a file atomically, through a temporary name.
func (d *Dir) Write(name string, content []byte) (err error) {
	if _, err := d.root.Lstat(name); err == nil && !d.Overwrite {
		return fmt.Errorf("%s: %w; give --overwrite, or another directory", name, ErrExists)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	part := ".part-" + name
	// A killed run may have left this file, or somebody may have put a link there.
	if err := d.root.Remove(part); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := d.root.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Close()); err == nil {
		err = d.root.Rename(part, name)
	}
	if err != nil {
		return errors.Join(err, d.root.Remove(part))
	}
	return nil
}
