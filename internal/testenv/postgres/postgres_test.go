// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"errors"
	"os"
	"testing"
)

func TestKilledServerRestartsWithItsData(t *testing.T) {
	s := Start(t)
	if err := errors.Join(s.exec(t.Context(), "CREATE TABLE kept ()"), s.Kill()); err != nil {
		t.Fatal(err)
	}
	if s.exec(t.Context(), "SELECT") == nil {
		t.Fatal("the server responds after Kill")
	}
	if err := errors.Join(s.Run(t.Context()), s.exec(t.Context(), "SELECT FROM kept"), s.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(s.dir); !os.IsNotExist(err) {
		t.Errorf("Close left %s: %v", s.dir, err)
	}
}
