// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"errors"
	"io/fs"
	"testing"
)

func TestMetricsFlags(t *testing.T) {
	cases := map[string]struct {
		args        string
		wantAddress string
		wantSecure  bool
		wantErr     error
	}{
		"metrics are off by default": {
			wantAddress: "0",
		},
		"metrics can be turned off explicitly": {
			args:        "--metrics-bind-address=0 --metrics-secure=false",
			wantAddress: "0",
		},
		"metrics on all addresses are secure by default": {
			args:        "--metrics-bind-address=:8443",
			wantAddress: ":8443",
			wantSecure:  true,
		},
		"metrics on loopback are secure by default": {
			args:        "--metrics-bind-address=127.0.0.1:8443",
			wantAddress: "127.0.0.1:8443",
			wantSecure:  true,
		},
		"plain HTTP is allowed on IPv4 loopback": {
			args:        "--metrics-bind-address=127.0.0.1:8080 --metrics-secure=false",
			wantAddress: "127.0.0.1:8080",
		},
		"plain HTTP is allowed on IPv6 loopback": {
			args:        "--metrics-bind-address=[::1]:8080 --metrics-secure=false",
			wantAddress: "[::1]:8080",
		},
		"plain HTTP is refused on all addresses": {
			args:    "--metrics-bind-address=:8080 --metrics-secure=false",
			wantErr: errPlainMetrics,
		},
		"plain HTTP is refused on another address": {
			args:    "--metrics-bind-address=10.0.0.1:8080 --metrics-secure=false",
			wantErr: errPlainMetrics,
		},
		"plain HTTP is refused on a host name": {
			args:    "--metrics-bind-address=localhost:8080 --metrics-secure=false",
			wantErr: errPlainMetrics,
		},
		"plain HTTP is refused on a malformed address": {
			args:    "--metrics-bind-address=8080 --metrics-secure=false",
			wantErr: errPlainMetrics,
		},
		"a missing certificate is an error": {
			args:    "--metrics-bind-address=:8443 --metrics-cert-dir=" + t.TempDir(),
			wantErr: fs.ErrNotExist,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got, err := parseFlags(t, tc.args).metrics.server()

			if !errors.Is(err, tc.wantErr) {
				t.Errorf("got the error %v, want %v", err, tc.wantErr)
			}
			if got.BindAddress != tc.wantAddress {
				t.Errorf("BindAddress = %q, want %q", got.BindAddress, tc.wantAddress)
			}
			if got.SecureServing != tc.wantSecure {
				t.Errorf("SecureServing = %t, want %t", got.SecureServing, tc.wantSecure)
			}
			if hasFilter := got.FilterProvider != nil; hasFilter != tc.wantSecure {
				t.Errorf("requests are authorized: %t, want %t", hasFilter, tc.wantSecure)
			}
		})
	}
}
