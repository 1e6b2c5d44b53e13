// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// newServerTLS returns the listener's TLS configuration, or nil if the proxy serves plain HTTP.
func (o *options) newServerTLS() (*tls.Config, error) {
	if o.tlsCert == "" {
		return nil, nil
	}

	certificate, err := reloadOnChange(o.tlsCert, func(file string) (tls.Certificate, error) {
		return loadKeyPair(file, o.tlsKey)
	})
	if err != nil {
		return nil, fmt.Errorf("--tls-cert, --tls-key: %w", err)
	}

	clientCAs, err := loadCAs(o.clientCA)
	if err != nil {
		return nil, fmt.Errorf("--client-ca: %w", err)
	}

	config := &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return new(certificate()), nil },
	}
	if clientCAs != nil {
		config.ClientAuth = tls.RequireAndVerifyClientCert
		config.ClientCAs = clientCAs
	}
	return config, nil
}

func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	certificate, certErr := textutil.ReadFile(certFile)
	key, keyErr := textutil.ReadFile(keyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}

	return tls.X509KeyPair(certificate, key)
}

// loadCAs reads a PEM bundle. It returns nil if no file is given.
func loadCAs(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}

	data, err := textutil.ReadFile(file)
	if err != nil {
		return nil, err
	}

	pool := x509.NewCertPool()
	found := pool.AppendCertsFromPEM(data)
	if !found {
		return nil, errors.New("the file has no PEM certificate")
	}
	return pool, nil
}
