// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

func TestUnreadablePartsOfABundleAreSkippedAndNamed(t *testing.T) {
	ca := pki.New(t, "agents")
	oldRoot := pki.New(t, "old root").Certificate

	tests := map[string]struct {
		bundle      string
		wantWarning string
	}{
		"accepts a byte order mark": {
			bundle: "\ufeff" + ca.Certificate,
		},
		"accepts certificates without a line break between them": {
			bundle: strings.TrimSpace(ca.Certificate) + ca.Certificate,
		},
		"skips a certificate with a negative serial number": {
			bundle:      negateSerial(oldRoot) + ca.Certificate,
			wantWarning: `block 1 with the subject "CN=old root" can't be read: "x509: negative serial number"`,
		},
		"skips a truncated certificate": {
			bundle:      oldRoot[:len(oldRoot)/2] + ca.Certificate,
			wantWarning: "block 1 is cut off",
		},
		"skips a damaged certificate": {
			bundle:      ca.Certificate + "-----BEGIN CERTIFICATE-----\nZGFtYWdlZA==\n-----END CERTIFICATE-----\n",
			wantWarning: "block 2 can't be read",
		},
		"skips a private key": {
			bundle:      ca.Certificate + ca.Issue(t, "operator").Key,
			wantWarning: "block 2 has the label",
		},
		"names only the first of many skipped blocks": {
			bundle:      strings.Repeat(negateSerial(oldRoot), 10) + ca.Certificate,
			wantWarning: "and 7 more",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := tlsAgent(v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}})
			provider := newProvider(configMap("ca", map[string]string{"ca.crt": tc.bundle}))

			creds := readCredentials(t, provider, ra)

			if !creds.TLS.RootCAs.Equal(ca.Pool()) {
				t.Error("RootCAs differs from the pool of the readable certificate")
			}
			if !strings.HasPrefix(string(creds.Authorities), ca.Certificate) {
				t.Errorf("Authorities = %s, want %s first", creds.Authorities, ca.Certificate)
			}
			assert.Contains(t, "the warning", creds.Warning, tc.wantWarning)
			if tc.wantWarning == "" && creds.Warning != "" {
				t.Errorf("Warning = %q, want none", creds.Warning)
			}
		})
	}
}

func TestTLSSettingsKeepTheVerificationOfCertificates(t *testing.T) {
	ra := tlsAgent(v1alpha1.TLS{
		CAConfigMapRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"},
		ServerName:     "finance.example.com",
	})
	provider := newProvider(configMap("ca", map[string]string{"ca.crt": pki.New(t, "agents").Certificate}))

	creds := readCredentials(t, provider, ra)

	if creds.TLS.InsecureSkipVerify {
		t.Error("InsecureSkipVerify = true, want false")
	}
}

// negateSerial returns a certificate with a negative serial number, which OpenSSL reads and Go refuses.
func negateSerial(certificate string) string {
	block, _ := pem.Decode([]byte(certificate))
	versionAndSerialTag := []byte{0xa0, 3, 2, 1, 2, 2}
	block.Bytes[bytes.Index(block.Bytes, versionAndSerialTag)+len(versionAndSerialTag)+1] = 0x80
	return string(pem.EncodeToMemory(block))
}
