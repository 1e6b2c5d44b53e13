// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// ErrServiceAccountToken is returned for a Secret that holds a ServiceAccount token. Sending it would give the agent
// the ServiceAccount's permissions.
var ErrServiceAccountToken = errors.New("it holds the token of a ServiceAccount, which the operator never sends")

// Object is the content of a Secret or ConfigMap.
type Object struct {
	// Values holds the object's text and binary data by key.
	Values map[string][]byte
	// SecretUID is empty for a ConfigMap. It is the key for digests of the Secret's values, so it must never be shown
	// or logged.
	SecretUID types.UID

	secretType corev1.SecretType
}

// load reads the referenced values and passes them to use. It does nothing if ref is nil.
//
// It reads only from the RemoteAgent's own namespace, because permission to write a RemoteAgent must not grant access
// to Secrets elsewhere.
func (p *Provider) load(
	ctx context.Context, ra *v1alpha1.RemoteAgent, ref *Reference, maxBytes int, use func([][]byte) error,
) error {
	if ref == nil {
		return nil
	}

	values, err := p.Read(ctx, ra.Namespace, *ref)
	if err != nil {
		return p.explainReadError(ra, ref, err)
	}

	for _, value := range values {
		if len(value) > maxBytes {
			return p.Explain(ra, ref, fmt.Errorf("a value is larger than the limit of %d KiB", maxBytes>>10))
		}
	}

	if err := use(values); err != nil {
		return p.Explain(ra, ref, err)
	}
	return nil
}

// explainReadError converts an error from Read to an *Error, unless it is transient.
func (p *Provider) explainReadError(ra *v1alpha1.RemoteAgent, ref *Reference, err error) error {
	switch {
	case errors.Is(err, ErrServiceAccountToken):
		remedy := "name another Secret in " + ref.sentAs +
			", or use spec.authentication.serviceAccountToken with the agent's own audience"
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, err, remedy)
	case errors.Is(err, ErrNotFound), errors.Is(err, ErrKeyNotFound), errors.Is(err, ErrUnreadable):
		return p.Explain(ra, ref, err)
	default:
		return err
	}
}

// Read returns the referenced texts as UTF-8, in the order of ref.Keys. It fails with ErrKeyNotFound,
// ErrServiceAccountToken, or an error from ReadAll.
func (p *Provider) Read(ctx context.Context, namespace string, ref Reference) ([][]byte, error) {
	object, err := p.ReadAll(ctx, namespace, ref.Kind, ref.Name)
	if err != nil {
		return nil, err
	}
	if ref.sentAs != "" && object.HasServiceAccountToken(ref.Keys...) {
		return nil, ErrServiceAccountToken
	}

	var values [][]byte
	for _, key := range ref.Keys {
		value, ok := object.Values[key]
		if !ok {
			return nil, fmt.Errorf("key %q %w", key, ErrKeyNotFound)
		}
		values = append(values, textutil.Decode(value))
	}
	return values, nil
}

// ReadAll reads a Secret or ConfigMap from the API server. Errors other than ErrNotFound and ErrUnreadable are
// transient.
func (p *Provider) ReadAll(ctx context.Context, namespace, kind, name string) (Object, error) {
	secret := &corev1.Secret{}
	configMap := &corev1.ConfigMap{}
	object := client.Object(secret)
	if kind == KindConfigMap {
		object = configMap
	}

	if err := p.APIReader.Get(ctx, types.NamespacedName{Namespace: namespace, Name: name}, object); err != nil {
		if apierrors.IsNotFound(err) {
			return Object{}, ErrNotFound
		}
		if apierrors.IsForbidden(err) && kind == KindSecret {
			return Object{}, ErrUnreadable
		}
		return Object{}, err
	}

	// Only one of the two objects is populated.
	values := map[string][]byte{}
	maps.Copy(values, secret.Data)
	maps.Copy(values, configMap.BinaryData)
	for key, text := range configMap.Data {
		values[key] = []byte(text)
	}
	return Object{Values: values, SecretUID: secret.UID, secretType: secret.Type}, nil
}

// HasServiceAccountToken reports whether the object is a ServiceAccount token Secret, or whether the value of one of
// the keys embeds such a token, as a kubeconfig can.
func (o Object) HasServiceAccountToken(keys ...string) bool {
	if o.secretType == corev1.SecretTypeServiceAccountToken {
		return true
	}
	return slices.ContainsFunc(keys, func(key string) bool { return containsServiceAccountToken(o.Values[key]) })
}

// encodedObject matches a base64url-encoded JSON object, such as the claims of a JWT
// (https://www.rfc-editor.org/rfc/rfc7519#section-3).
var encodedObject = regexp.MustCompile(`eyJ[\w-]{20,}`)

// containsServiceAccountToken deliberately ignores the signature and audience. A token that this API server rejects may
// be valid in another cluster, and the operator may not be allowed to create TokenReviews.
func containsServiceAccountToken(value []byte) bool {
	return slices.ContainsFunc(encodedObject.FindAll(textutil.Decode(value), -1), hasServiceAccountSubject)
}

func hasServiceAccountSubject(encodedClaims []byte) bool {
	decoded, err := base64.RawURLEncoding.AppendDecode(nil, encodedClaims)
	if err != nil {
		return false
	}

	var claims struct {
		Subject string `json:"sub"`
	}
	if err := json.Unmarshal(decoded, &claims); err != nil {
		return false
	}
	return strings.HasPrefix(claims.Subject, "system:serviceaccount:")
}
