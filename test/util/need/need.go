// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package need checks that the environment provides a test's prerequisites.
package need

import (
	"net"
	"os"
	"testing"
)

// Installed skips the test if err says that a program is missing. With CI=true the test fails instead: CI has to
// install every program. A nil error does nothing.
func Installed(t testing.TB, err error) {
	t.Helper()
	if err == nil {
		return
	}

	if os.Getenv("CI") == "true" {
		t.Fatal(err)
	}
	t.Skip(err)
}

// OnlyLoopback fails the test unless loopback is the only network interface that is up.
func OnlyLoopback(t testing.TB) {
	t.Helper()
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}

	for _, i := range interfaces {
		if i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp {
			t.Fatalf("the network interface %s is up: run this test with hack/without-network.sh", i.Name)
		}
	}
}
