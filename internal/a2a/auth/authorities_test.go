// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

// negateSerial returns a certificate with a negative serial number, which OpenSSL reads and Go refuses.
func negateSerial(certificate string) string {
	block, _ := pem.Decode([]byte(certificate))
	versionAndSerialTag := []byte{0xa0, 3, 2, 1, 2, 2}
	block.Bytes[bytes.Index(block.Bytes, versionAndSerialTag)+len(versionAndSerialTag)+1] = 0x80
	return string(pem.EncodeToMemory(block))
}

func TestUnreadablePartsOfABundleAreSkippedAndNamed(t *testing.T) {
	ca, old := pki.New(t, "agents"), pki.New(t, "old root").Certificate
	for name, c := range map[string]struct{ bundle, named string }{
		"a byte order mark":     {"\ufeff" + ca.Certificate, ""},
		"no line break between": {strings.TrimSpace(ca.Certificate) + ca.Certificate, ""},
		"a negative serial number": {
			negateSerial(old) + ca.Certificate,
			`block 1 with the subject "CN=old root" can't be read: "x509: negative serial number"`,
		},
		"one is cut off": {old[:len(old)/2] + ca.Certificate, "block 1 is cut off"},
		"one is damaged": {
			ca.Certificate + "-----BEGIN CERTIFICATE-----\nZGFtYWdlZA==\n-----END CERTIFICATE-----\n",
			"block 2 can't be read",
		},
		"a private key": {ca.Certificate + ca.Issue(t, "operator").Key, `block 2 has the label`},
		"many":          {strings.Repeat(negateSerial(old), 10) + ca.Certificate, "and 7 more"},
	} {
		t.Run(name, func(t *testing.T) {
			ra := secured(v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}})
			creds := read(t, newProvider(configMap("ca", map[string]string{"ca.crt": c.bundle})), ra)
			if !creds.TLS.RootCAs.Equal(ca.Pool()) || !strings.HasPrefix(string(creds.Authorities), ca.Certificate) {
				t.Errorf("trusted are %s", creds.Authorities)
			}
			if !strings.Contains(creds.Warning, c.named) || (creds.Warning == "") != (c.named == "") {
				t.Errorf("warning %q, want %q", creds.Warning, c.named)
			}
		})
	}
}

func TestTLSSettingsKeepTheVerificationOfCertificates(t *testing.T) {
	ra := secured(v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}, ServerName: "finance.example.com"})
	creds := read(t, newProvider(configMap("ca", map[string]string{"ca.crt": pki.New(t, "agents").Certificate})), ra)
	if creds.TLS.InsecureSkipVerify {
		t.Error("the agent's certificate isn't verified")
	}
}
