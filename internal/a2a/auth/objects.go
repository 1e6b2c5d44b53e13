// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// ErrServiceAccountToken says why a Secret isn't sent: the agent would get the ServiceAccount's rights.
var ErrServiceAccountToken = errors.New("it holds the token of a ServiceAccount, which the operator never sends")

// Object is a Secret or a ConfigMap.
type Object struct {
	Values map[string][]byte
	// SecretUID is empty for a ConfigMap. It keys the digests of a Secret's values, so it must never be shown or logged.
	SecretUID types.UID

	secretType corev1.SecretType
}

// HasServiceAccountToken reports whether a Secret has the type for the tokens of ServiceAccounts, or whether one of the
// keys has such a token anywhere in its value, as a kubeconfig does.
func (o Object) HasServiceAccountToken(keys ...string) bool {
	return o.secretType == corev1.SecretTypeServiceAccountToken ||
		slices.ContainsFunc(keys, func(key string) bool { return containsServiceAccountToken(o.Values[key]) })
}

// encodedObject matches a JSON object in base64url, such as the claims of a JWT (RFC 7519, section 3).
var encodedObject = regexp.MustCompile(`eyJ[\w-]{20,}`)

// containsServiceAccountToken checks neither signature nor audience. A token that this API server refuses may be
// valid in another cluster, and the operator may not be allowed to ask.
func containsServiceAccountToken(value []byte) bool {
	return slices.ContainsFunc(encodedObject.FindAll(value, -1), func(encoded []byte) bool {
		var claims struct {
			Subject string `json:"sub"`
		}
		text, err := base64.RawURLEncoding.AppendDecode(nil, encoded)
		return err == nil && json.Unmarshal(text, &claims) == nil &&
			strings.HasPrefix(claims.Subject, "system:serviceaccount:")
	})
}
