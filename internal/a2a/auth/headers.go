// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// setHeaders adds spec.headers to the credentials of spec.authentication.
func (k *Provider) setHeaders(ctx context.Context, c *Credentials, ra *v1alpha1.RemoteAgent) error {
	if err := checkHeaderNames(ra); err != nil {
		return err
	}
	plain, confidential := http.Header{}, http.Header{}
	for i, ref := range findSources(ra).headers {
		h := ra.Spec.Headers[i]
		if ref == nil {
			plain.Set(string(h.Name), strings.TrimSpace(h.Value))
			c.Header = plain
		}
		err := k.load(ctx, ra, ref, maxCredentialBytes, func(values [][]byte) error {
			value := strings.TrimSpace(string(values[0]))
			if !isHeaderValue(value) {
				return errValueInvalid
			}
			confidential.Set(string(h.Name), value)
			c.secrets = append(c.secrets, value)
			if _, token, hasScheme := strings.Cut(value, " "); hasScheme { // an agent may quote "Bearer KEY" as KEY
				c.secrets = append(c.secrets, token)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if authenticate := c.Authorize; len(confidential) > 0 {
		c.Authorize = func(r *http.Request) error {
			maps.Copy(r.Header, confidential.Clone())
			if authenticate == nil {
				return nil
			}
			return authenticate(r)
		}
	}
	return nil
}

// checkHeaderNames refuses what the schema refuses: an object may be older than the schema.
func checkHeaderNames(ra *v1alpha1.RemoteAgent) error {
	names := []v1alpha1.HeaderName{ra.Spec.SessionHeader}
	if a := ra.Spec.Authentication; a != nil && a.APIKey != nil {
		names = append(names, a.APIKey.Header)
	}
	for _, h := range ra.Spec.Headers {
		names = append(names, h.Name)
	}
	if i := slices.IndexFunc(names, v1alpha1.HeaderName.IsReserved); i >= 0 {
		return &Error{Reason: v1alpha1.ReasonInvalidSpec, Message: fmt.Sprintf(
			"the protocol sets the header %q: remove it from RemoteAgent %q", names[i], ra.Name)}
	}
	return nil
}
