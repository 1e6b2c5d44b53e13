// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"sync"
	"time"
)

// reloadOnChange loads a file, and returns a getter that reloads it whenever its modification time has changed.
// While the file is missing or invalid, such as during a rotation, the getter returns the last valid value.
func reloadOnChange[T any](file string, load func(string) (T, error)) (func() T, error) {
	value, err := load(file)
	if err != nil {
		return nil, err
	}

	var mu sync.Mutex
	var modified time.Time

	return func() T {
		mu.Lock()
		defer mu.Unlock()

		info, err := os.Stat(file)
		if err != nil || info.ModTime().Equal(modified) {
			return value
		}

		reloaded, err := load(file)
		if err != nil {
			return value
		}

		value = reloaded
		modified = info.ModTime()
		return value
	}, nil
}
