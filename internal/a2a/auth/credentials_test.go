// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

func TestBearerAuthentication(t *testing.T) {
	runHeaderCases(t, bearerAgent(), "Authorization", map[string]headerCase{
		"sends the token":                  {secret: tokenSecret("s3cr3t.to-ken_~+/="), want: "Bearer s3cr3t.to-ken_~+/="},
		"trims a trailing LF":              {secret: tokenSecret("s3cr3t\n"), want: "Bearer s3cr3t"},
		"trims a trailing CRLF":            {secret: tokenSecret("s3cr3t\r\n"), want: "Bearer s3cr3t"},
		"trims surrounding white space":    {secret: tokenSecret(" \t s3cr3t \n\n"), want: "Bearer s3cr3t"},
		"removes a byte order mark":        {secret: tokenSecret("\ufeffs3cr3t"), want: "Bearer s3cr3t"},
		"decodes UTF-16":                   {secret: tokenSecret("\xff\xfes\x003\x00\r\x00\n\x00"), want: "Bearer s3"},
		"rejects an inner LF":              {secret: tokenSecret("s3cr3t\nX-Admin: true"), wantErr: errValueInvalid},
		"rejects an inner CR":              {secret: tokenSecret("s3c\rr3t"), wantErr: errValueInvalid},
		"rejects an inner tab":             {secret: tokenSecret("s3c\tr3t"), wantErr: errValueInvalid},
		"rejects an inner NUL":             {secret: tokenSecret("s3c\x00r3t"), wantErr: errValueInvalid},
		"rejects a trailing NUL":           {secret: tokenSecret("s3cr3t\x00"), wantErr: errValueInvalid},
		"rejects an inner DEL":             {secret: tokenSecret("s3c\x7fr3t"), wantErr: errValueInvalid},
		"rejects a token that isn't ASCII": {secret: tokenSecret("s3crét"), wantErr: errValueInvalid},
		"rejects an empty token":           {secret: tokenSecret(""), wantErr: errValueInvalid},
		"rejects a blank token":            {secret: tokenSecret(" \n\t "), wantErr: errValueInvalid},
		"rejects an empty Secret":          {secret: secret("books", "finance-token", nil), wantErr: ErrKeyNotFound},
		"ignores another key": {
			secret:  secret("books", "finance-token", map[string]string{"Token": "s3cr3t"}),
			wantErr: ErrKeyNotFound,
		},
		"ignores a Secret with another name": {
			secret:  secret("books", "finance", map[string]string{"token": "s3cr3t"}),
			wantErr: ErrNotFound,
		},
		"ignores a Secret in another namespace": {
			secret:  secret("hr", "finance-token", map[string]string{"token": "s3cr3t"}),
			wantErr: ErrNotFound,
		},
	})
}

func TestBasicAuthentication(t *testing.T) {
	runHeaderCases(t, basicAgent(), "Authorization", map[string]headerCase{
		"encodes the example of RFC 7617, 2": {secret: basicSecret("Aladdin", "open sesame"), want: "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="},
		"encodes UTF-8 as in RFC 7617, 2.1":  {secret: basicSecret("test", "123£"), want: "Basic dGVzdDoxMjPCow=="},
		"trims trailing line breaks": {
			secret: basicSecret("Aladdin\n", "open sesame\r\n"),
			want:   "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==",
		},
		"accepts a colon in the password":             {secret: basicSecret("a", "b:c"), want: "Basic YTpiOmM="},
		"keeps spaces around the password":            {secret: basicSecret("a", " b "), want: "Basic YTogYiA="},
		"rejects a colon in the user name":            {secret: basicSecret("s3c:b", "c"), wantErr: errUserInvalid},
		"rejects a control character in the password": {secret: basicSecret("a", "s3c\x01t"), wantErr: errUserInvalid},
		"rejects a line break in the user name":       {secret: basicSecret("s3c\nb", "c"), wantErr: errUserInvalid},
		"rejects invalid UTF-8":                       {secret: basicSecret("a", "s3c\xff"), wantErr: errUserInvalid},
		"rejects an empty user name":                  {secret: basicSecret("", "s3c"), wantErr: errUserInvalid},
		"rejects an empty password":                   {secret: basicSecret("s3c", ""), wantErr: errUserInvalid},
		"rejects a Secret with neither key":           {secret: tokenSecret("s3c"), wantErr: ErrKeyNotFound},
		"rejects a Secret without a password": {
			secret:  secret("books", "finance-token", map[string]string{"username": "s3c"}),
			wantErr: ErrKeyNotFound,
		},
	})
}

func TestAPIKeyAuthentication(t *testing.T) {
	ra := agentWith(v1alpha1.Authentication{APIKey: &v1alpha1.APIKeyAuthentication{Header: "X-API-Key", SecretRef: keyRef("token")}})

	runHeaderCases(t, ra, "X-API-Key", map[string]headerCase{
		"sends the trimmed key":       {secret: tokenSecret("s3cr3t\n"), want: "s3cr3t"},
		"rejects an inner line break": {secret: tokenSecret("s3c\r\nX-Admin: true"), wantErr: errValueInvalid},
		"reports a missing Secret":    {secret: secret("books", "another", nil), wantErr: ErrNotFound},
	})
}

func TestAgentWithoutAuthenticationHasNoCredentials(t *testing.T) {
	for name, auth := range map[string]*v1alpha1.Authentication{"unset": nil, "empty": {}} {
		t.Run(name, func(t *testing.T) {
			ra := agentWithSpec(v1alpha1.RemoteAgentSpec{Authentication: auth})
			withoutReader := &Provider{}

			creds := readCredentials(t, withoutReader, ra)

			if creds.Authorize != nil || creds.Renew != nil {
				t.Errorf("credentials = %+v, want neither Authorize nor Renew", creds)
			}
			if creds.TLS != nil {
				t.Errorf("TLS = %+v, want nil", creds.TLS)
			}
			if got := References(ra); len(got) > 0 {
				t.Errorf("References() = %v, want none", got)
			}
		})
	}
}

func TestRotatedSecretAppliesAtTheNextRead(t *testing.T) {
	before := readCredentials(t, newProvider(tokenSecret("old")), bearerAgent())
	after := readCredentials(t, newProvider(tokenSecret("new")), bearerAgent())

	requireToken(t, before, "old")
	requireToken(t, after, "new")
	requireToken(t, before, "old")
}

func TestTLSConfiguration(t *testing.T) {
	ca := pki.New(t, "agents")
	operator := ca.Issue(t, "operator")

	caInSecret := v1alpha1.TLS{CASecretRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}}
	caInConfigMap := v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}}
	clientCertificate := v1alpha1.TLS{ClientCertSecretRef: &v1alpha1.SecretReference{Name: "own"}, ServerName: "finance.example.com"}

	tests := map[string]struct {
		config          v1alpha1.TLS
		object          client.Object
		wantRootCAs     bool
		wantCertificate bool
		wantErr         error
	}{
		"reads a CA from a Secret": {
			config:      caInSecret,
			object:      caSecret(ca.Certificate),
			wantRootCAs: true,
		},
		"reads a CA from a ConfigMap": {
			config:      caInConfigMap,
			object:      configMap("ca", map[string]string{"ca.crt": ca.Certificate}),
			wantRootCAs: true,
		},
		"reads several CAs with comments": {
			config:      caInSecret,
			object:      caSecret("# agents\n" + ca.Certificate + "# old\n" + pki.New(t, "old").Certificate + "\n"),
			wantRootCAs: true,
		},
		"rejects a bundle without a certificate": {config: caInSecret, object: caSecret("none"), wantErr: errAuthoritiesInvalid},
		"rejects a private key as a bundle":      {config: caInSecret, object: caSecret(operator.Key), wantErr: errAuthoritiesInvalid},
		"reports a missing bundle":               {config: caInSecret, object: secret("books", "ca", nil), wantErr: ErrKeyNotFound},
		"reports a missing ConfigMap":            {config: caInConfigMap, object: caSecret(ca.Certificate), wantErr: ErrNotFound},
		"reads a client certificate": {
			config:          clientCertificate,
			object:          keyPairSecret("books", operator.Certificate, operator.Key),
			wantCertificate: true,
		},
		"rejects the key of another certificate": {
			config:  clientCertificate,
			object:  keyPairSecret("books", operator.Certificate, ca.Issue(t, "another").Key),
			wantErr: errCertificateInvalid,
		},
		"rejects a swapped certificate and key": {
			config:  clientCertificate,
			object:  keyPairSecret("books", operator.Key, operator.Certificate),
			wantErr: errCertificateInvalid,
		},
		"reports a missing private key": {
			config:  clientCertificate,
			object:  secret("books", "own", map[string]string{"tls.crt": operator.Certificate}),
			wantErr: ErrKeyNotFound,
		},
		"ignores a certificate in another namespace": {
			config:  clientCertificate,
			object:  keyPairSecret("hr", operator.Certificate, operator.Key),
			wantErr: ErrNotFound,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			creds, err := newProvider(tc.object).For(t.Context(), tlsAgent(tc.config))

			requireError(t, err, tc.wantErr)
			wantTLS := tc.wantErr == nil
			if got := creds.TLS != nil; got != wantTLS {
				t.Fatalf("has a TLS configuration: %t, want %t", got, wantTLS)
			}
			if tc.wantErr != nil {
				return
			}

			if got := creds.TLS.RootCAs != nil; got != tc.wantRootCAs {
				t.Errorf("has RootCAs: %t, want %t", got, tc.wantRootCAs)
			}
			if got := len(creds.TLS.Certificates) > 0; got != tc.wantCertificate {
				t.Errorf("has a client certificate: %t, want %t", got, tc.wantCertificate)
			}
			if creds.TLS.ServerName != tc.config.ServerName {
				t.Errorf("ServerName = %q, want %q", creds.TLS.ServerName, tc.config.ServerName)
			}
		})
	}
}

func caSecret(bundle string) *corev1.Secret {
	return secret("books", "ca", map[string]string{"ca.crt": bundle})
}

func keyPairSecret(namespace, certificate, key string) *corev1.Secret {
	return secret(namespace, "own", map[string]string{"tls.crt": certificate, "tls.key": key})
}
