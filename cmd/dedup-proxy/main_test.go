// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"strings"
	"testing"
)

func TestStartErrorsNameTheFlagAndHideSecrets(t *testing.T) {
	const secret = "s3cret"
	junk := writeFile(t, "{}")

	tests := map[string]struct {
		flags    string
		wantFlag string
	}{
		"SQLite without a path": {flags: "--store=sqlite:", wantFlag: "--store"},
		"an unknown database":   {flags: "--store=mysql://" + secret, wantFlag: "--store"},
		"a missing store file":  {flags: "--store= --store-file=/missing", wantFlag: "--store-file"},
		"an invalid CA":         {flags: "--upstream-ca=" + junk, wantFlag: "--upstream-ca"},
		"an invalid address":    {flags: "--listen=nowhere", wantFlag: "--listen"},
		"an invalid key pair":   {flags: "--tls-cert=" + junk + " --tls-key=" + junk, wantFlag: "--tls-cert"},
		"a short key":           {flags: "--principal=credential --principal-key-file=" + junk, wantFlag: "--principal-key-file"},
		"an empty key set":      {flags: jwtFlags + "--jwks-file=" + junk, wantFlag: "--jwks-file"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			// The invalid address keeps run from serving if it misses the error.
			args := strings.Fields(validFlags + "--listen=nowhere " + tc.flags)

			err := run(t.Context(), args, io.Discard)

			if err == nil || !strings.Contains(err.Error(), tc.wantFlag) {
				t.Fatalf("got error %v, want one that names %s", err, tc.wantFlag)
			}
			if strings.Contains(err.Error(), secret) {
				t.Errorf("got error %v, want it without the secret", err)
			}
		})
	}
}
