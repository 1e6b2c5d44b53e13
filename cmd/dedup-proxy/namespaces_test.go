// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestServedNamespaces(t *testing.T) {
	tests := map[string]struct {
		flags   string
		outside bool
		files   fstest.MapFS
		want    []string
		wantErr error
	}{
		"the flag takes a list, and is repeatable": {
			flags: "--namespaces=shop,books --namespaces=audit",
			want:  []string{"shop", "books", "audit"},
		},
		"the flag replaces the pod's namespace": {
			flags: "--namespaces=books",
			files: fstest.MapFS{serviceAccountNamespaceFile: {Data: []byte("shop")}},
			want:  []string{"books"},
		},
		"an asterisk serves all": {
			flags: "--namespaces=shop --namespaces=*",
		},
		"a pod serves the namespace of its ServiceAccount": {
			files: fstest.MapFS{serviceAccountNamespaceFile: {Data: []byte("shop")}},
			want:  []string{"shop"},
		},
		"a pod without a token serves the namespace of its search domain": {
			files: fstest.MapFS{resolverFile: {Data: []byte("nameserver 10.96.0.10\nsearch shop.svc.cluster.local svc.cluster.local\n")}},
			want:  []string{"shop"},
		},
		"a pod that can't tell its namespace doesn't start": {
			files:   fstest.MapFS{resolverFile: {Data: []byte("search example.com\n")}},
			wantErr: errUnknownNamespace,
		},
		"a process outside Kubernetes serves all": {
			outside: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			o, err := parse(strings.Fields(validFlags+tc.flags), io.Discard)
			if err != nil {
				t.Fatal(err)
			}
			env := map[string]string{"KUBERNETES_SERVICE_HOST": "10.96.0.1"}
			if tc.outside {
				env = nil
			}

			got, err := o.servedNamespaces(func(name string) string { return env[name] }, tc.files)

			assert.Equal(t, "namespaces", got, tc.want)
			if !errors.Is(err, tc.wantErr) {
				t.Errorf("got error %v, want %v", err, tc.wantErr)
			}
		})
	}
}

// An empty or unexpanded variable in a manifest must not open the proxy to all namespaces.
func TestInvalidNamespacesAreRefused(t *testing.T) {
	for _, value := range []string{"", "shop,", "$(POD_NAMESPACE)", "Shop"} {
		if _, err := parse(strings.Fields(validFlags+"--namespaces="+value), io.Discard); err == nil {
			t.Errorf("--namespaces=%s is accepted, want an error", value)
		}
	}
}
