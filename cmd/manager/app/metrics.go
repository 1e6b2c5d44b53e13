// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"sigs.k8s.io/controller-runtime/pkg/metrics/filters"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

var errPlainMetrics = errors.New("--metrics-secure=false needs a loopback address: " +
	"set --metrics-bind-address=127.0.0.1:8080, or remove --metrics-secure")

// metricsOptions holds the --metrics-* flags.
type metricsOptions struct {
	address string
	certDir string
	secure  bool
}

// server validates the flags and returns the options for the metrics server.
func (o *metricsOptions) server() (server.Options, error) {
	if !isEnabled(o.address) {
		return server.Options{BindAddress: disabledAddress}, nil
	}
	if !o.secure {
		return o.insecureServer()
	}

	if o.certDir != "" {
		// controller-runtime would silently replace a missing certificate with a self-signed one.
		_, err := tls.LoadX509KeyPair(filepath.Join(o.certDir, "tls.crt"), filepath.Join(o.certDir, "tls.key"))
		if err != nil {
			return server.Options{}, fmt.Errorf("--metrics-cert-dir: %w", err)
		}
	}

	return server.Options{
		BindAddress:    o.address,
		SecureServing:  true,
		CertDir:        o.certDir,
		FilterProvider: filters.WithAuthenticationAndAuthorization,
	}, nil
}

// insecureServer allows plain HTTP only on a loopback IP address. It rejects host names, whose address may change.
func (o *metricsOptions) insecureServer() (server.Options, error) {
	host, _, _ := net.SplitHostPort(o.address)
	if !net.ParseIP(host).IsLoopback() {
		return server.Options{}, errPlainMetrics
	}

	return server.Options{BindAddress: o.address}, nil
}
