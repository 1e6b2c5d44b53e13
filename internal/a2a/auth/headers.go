// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// setHeaders adds spec.headers to creds. It wraps creds.Authorize, so spec.authentication must be applied first.
func (p *Provider) setHeaders(ctx context.Context, creds *Credentials, ra *v1alpha1.RemoteAgent) error {
	if err := checkHeaderNames(ra); err != nil {
		return err
	}

	plain := http.Header{}
	confidential := http.Header{}
	for i, ref := range sourcesOf(ra).headers {
		header := ra.Spec.Headers[i]
		if ref == nil {
			plain.Set(string(header.Name), strings.TrimSpace(header.Value))
			continue
		}

		value, err := p.loadHeaderValue(ctx, ra, ref)
		if err != nil {
			return err
		}
		confidential.Set(string(header.Name), value)
		creds.secrets = append(creds.secrets, value)

		// An agent may echo "Bearer KEY" as just KEY.
		if _, token, hasScheme := strings.Cut(value, " "); hasScheme {
			creds.secrets = append(creds.secrets, token)
		}
	}

	if len(plain) > 0 {
		creds.Header = plain
	}
	if len(confidential) > 0 {
		creds.Authorize = prependHeaders(confidential, creds.Authorize)
	}
	return nil
}

func (p *Provider) loadHeaderValue(ctx context.Context, ra *v1alpha1.RemoteAgent, ref *Reference) (string, error) {
	var value string
	err := p.load(ctx, ra, ref, maxCredentialBytes, func(values [][]byte) error {
		value = strings.TrimSpace(string(values[0]))
		if !isHeaderValue(value) {
			return errValueInvalid
		}
		return nil
	})
	return value, err
}

// prependHeaders returns an Authorize function that sets headers and then calls next, which may be nil.
func prependHeaders(headers http.Header, next func(*http.Request) error) func(*http.Request) error {
	return func(req *http.Request) error {
		maps.Copy(req.Header, headers.Clone())
		if next == nil {
			return nil
		}
		return next(req)
	}
}

// checkHeaderNames rejects reserved header names. The CRD schema does too, but an object may predate the schema.
func checkHeaderNames(ra *v1alpha1.RemoteAgent) error {
	names := []v1alpha1.HeaderName{ra.Spec.SessionHeader}
	if spec := ra.Spec.Authentication; spec != nil && spec.APIKey != nil {
		names = append(names, spec.APIKey.Header)
	}
	for _, header := range ra.Spec.Headers {
		names = append(names, header.Name)
	}

	for _, name := range names {
		if name.IsReserved() {
			return &Error{
				Reason:  v1alpha1.ReasonInvalidSpec,
				Summary: "reserved header",
				Message: fmt.Sprintf("the protocol sets the header %q: remove it from RemoteAgent %q", name, ra.Name),
			}
		}
	}
	return nil
}
