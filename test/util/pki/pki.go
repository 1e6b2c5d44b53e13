// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package pki makes the certificates of tests: authorities, servers and clients.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"k8s.io/client-go/util/keyutil"
)

// Pair is a certificate and its private key, which are valid for an hour.
type Pair struct {
	// TLS is the pair as servers and clients of this process use it, with its Leaf.
	TLS tls.Certificate
	// Certificate and Key are the same in PEM.
	Certificate string
	Key         string
}

// Authority issues certificates.
type Authority struct{ Pair }

// New returns a self-signed authority.
func New(t testing.TB, name string) *Authority {
	t.Helper()
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, KeyUsage: x509.KeyUsageCertSign}
	return &Authority{sign(t, nil, template)}
}

// Pool trusts the authority.
func (a *Authority) Pool() *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(a.TLS.Leaf)
	return p
}

// Issue returns a certificate for a host name or an IP address, or for a client of that name. change may add to it.
func (a *Authority) Issue(t testing.TB, name string, change ...func(*x509.Certificate)) Pair {
	t.Helper()
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if ip := net.ParseIP(name); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{name}
	}

	for _, apply := range change {
		apply(template)
	}
	return sign(t, a, template)
}

// sign returns a certificate with a new key. It is self-signed if issuer is nil.
func sign(t testing.TB, issuer *Authority, template *x509.Certificate) Pair {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	template.NotBefore = time.Now().Add(-time.Hour)
	template.NotAfter = time.Now().Add(time.Hour)
	template.BasicConstraintsValid = true

	parent := template
	var signer any = key
	if issuer != nil {
		parent = issuer.TLS.Leaf
		signer = issuer.TLS.PrivateKey
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		t.Fatal(err)
	}

	keyPEM, err := keyutil.MarshalPrivateKeyToPEM(key)
	if err != nil {
		t.Fatal(err)
	}
	p := Pair{
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		Key:         string(keyPEM),
	}
	p.TLS, err = tls.X509KeyPair([]byte(p.Certificate), []byte(p.Key))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Write keeps the pair as NAME.crt and NAME.key in a directory. It replaces each file atomically.
func (p Pair) Write(t testing.TB, dir, name string) {
	t.Helper()
	for extension, text := range map[string]string{".key": p.Key, ".crt": p.Certificate} {
		file := filepath.Join(dir, name+extension)
		if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
}
