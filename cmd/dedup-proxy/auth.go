// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
)

// principalFunc returns the authenticated name of a request's sender. Each kind of principal has its own prefix.
type principalFunc = func(*http.Request) (string, error)

func (o *options) newPrincipalFunc(ctx context.Context) (principalFunc, error) {
	switch o.principal {
	case "jwt":
		return o.newTokenVerifier(ctx)
	case "mtls":
		return certificatePrincipal, nil
	case "header":
		return o.headerPrincipal, nil
	case "credential":
		return newCredentialHasher(o.keyFile)
	default:
		return anonymousPrincipal, nil
	}
}

func anonymousPrincipal(*http.Request) (string, error) { return "anonymous", nil }

// certificatePrincipal returns the first URI in the client certificate, such as a SPIFFE ID, or else its subject.
func certificatePrincipal(r *http.Request) (string, error) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return "", errors.New("the request needs a verified client certificate")
	}

	leaf := r.TLS.VerifiedChains[0][0]
	if len(leaf.URIs) > 0 {
		return "mtls:uri:" + leaf.URIs[0].String(), nil
	}
	if subject := leaf.Subject.String(); subject != "" {
		return "mtls:subject:" + subject, nil
	}
	return "", errors.New("the client certificate needs a URI or a subject")
}

// headerPrincipal returns the sender that a trusted proxy has authenticated.
func (o *options) headerPrincipal(r *http.Request) (string, error) {
	if !o.IsTrusted(r) {
		return "", fmt.Errorf("%s is not in --trusted-proxies", r.RemoteAddr)
	}

	name, err := singleHeader(r, o.PrincipalHeader)
	if err != nil {
		return "", err
	}
	return "header:" + name, nil
}

// newCredentialHasher identifies senders by an HMAC of the Authorization header, so that the table holds no secrets.
func newCredentialHasher(keyFile string) (principalFunc, error) {
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, fmt.Errorf("--principal-key-file: %w", err)
	}
	if len(key) < sha256.Size {
		return nil, errors.New("--principal-key-file needs 32 bytes: head -c 32 /dev/urandom")
	}

	return func(r *http.Request) (string, error) {
		credential, err := singleHeader(r, "Authorization")
		if err != nil {
			return "", err
		}
		if isExpiringJWT(credential) {
			return "", dedupproxy.ErrExpiringCredential
		}

		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(credential))
		return fmt.Sprintf("credential:%x", mac.Sum(nil)), nil
	}, nil
}

// isExpiringJWT reports whether an Authorization header holds a JWT with an exp claim. It doesn't verify the JWT.
func isExpiringJWT(credential string) bool {
	segments := strings.SplitN(credential, ".", 4)
	if len(segments) != 3 {
		return false
	}

	claims, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(segments[1], "="))
	return err == nil && gjson.GetBytes(claims, "exp").Exists()
}

func singleHeader(r *http.Request, name string) (string, error) {
	values := r.Header.Values(name)
	if len(values) != 1 || values[0] == "" {
		return "", fmt.Errorf("the request needs exactly one %s header", name)
	}
	return values[0], nil
}
