// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const jwksTimeout = 10 * time.Second

var signingAlgorithms = []string{
	oidc.RS256, oidc.RS384, oidc.RS512,
	oidc.PS256, oidc.PS384, oidc.PS512,
	oidc.ES256, oidc.ES384, oidc.ES512,
	oidc.EdDSA,
}

// newTokenVerifier identifies senders by the issuer and subject of their bearer token.
func (o *options) newTokenVerifier(ctx context.Context) (principalFunc, error) {
	keys, err := o.newKeySource(ctx)
	if err != nil {
		return nil, err
	}

	config := &oidc.Config{
		SkipClientIDCheck:    true, // replaced by acceptsAudience
		SupportedSigningAlgs: signingAlgorithms,
	}

	return func(r *http.Request) (string, error) {
		raw, err := bearerToken(r)
		if err != nil {
			return "", err
		}

		token, err := oidc.NewVerifier(o.issuer, keys(), config).Verify(r.Context(), raw)
		if err != nil {
			return "", err
		}
		if token.Subject == "" {
			return "", errors.New("the token has no subject")
		}
		if !o.acceptsAudience(token) {
			return "", errors.New("--jwt-audience doesn't list the token's aud, or its client_id if it has no aud")
		}

		return "jwt:" + url.QueryEscape(token.Issuer) + "|" + url.QueryEscape(token.Subject), nil
	}, nil
}

func bearerToken(r *http.Request) (string, error) {
	header, err := singleHeader(r, "Authorization")
	if err != nil {
		return "", err
	}

	scheme, token, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return "", errors.New("the request needs a bearer token")
	}
	return strings.TrimSpace(token), nil
}

// acceptsAudience reports whether a token is intended for the agent.
func (o *options) acceptsAudience(token *oidc.IDToken) bool {
	audiences := tokenAudiences(token)
	return slices.ContainsFunc(strings.Split(o.audience, ","), func(accepted string) bool {
		return accepted != "" && slices.Contains(audiences, accepted)
	})
}

// tokenAudiences falls back to the client_id claim, because Amazon Cognito's access tokens have no audience.
func tokenAudiences(token *oidc.IDToken) []string {
	if len(token.Audience) > 0 {
		return token.Audience
	}

	var claims struct {
		ClientID string `json:"client_id"`
	}
	if err := token.Claims(&claims); err != nil {
		return nil
	}
	return []string{claims.ClientID}
}

// newKeySource returns a getter for the issuer's current keys.
func (o *options) newKeySource(ctx context.Context) (func() oidc.KeySet, error) {
	if o.jwksFile == "" {
		client := &http.Client{Timeout: jwksTimeout}
		remote := oidc.NewRemoteKeySet(oidc.ClientContext(ctx, client), o.jwksURL)
		return func() oidc.KeySet { return remote }, nil
	}

	keys, err := reloadOnChange(o.jwksFile, loadKeySet)
	if err != nil {
		return nil, fmt.Errorf("--jwks-file: %w", err)
	}
	return keys, nil
}

func loadKeySet(file string) (oidc.KeySet, error) {
	data, err := textutil.ReadFile(file)
	if err != nil {
		return nil, err
	}

	var set jose.JSONWebKeySet
	if err := json.Unmarshal(data, &set); err != nil {
		return nil, err
	}

	keys := &oidc.StaticKeySet{}
	for _, key := range set.Keys {
		if key.IsPublic() {
			keys.PublicKeys = append(keys.PublicKeys, key.Key)
		}
	}
	if len(keys.PublicKeys) == 0 {
		return nil, errors.New("the file has no public key")
	}

	return keys, nil
}
