// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Kinds of objects that provide credentials.
const (
	KindSecret         = "Secret"
	KindConfigMap      = "ConfigMap"
	KindServiceAccount = "ServiceAccount"
)

// Reference selects keys of a Secret or ConfigMap.
type Reference struct {
	// Kind is one of the Kind constants.
	Kind string
	// Name is the name of the object.
	Name string
	// Keys are the selected keys.
	Keys []string

	// sentAs is the path of the RemoteAgent field that causes the values to be sent. It is empty for values that are
	// only used locally.
	sentAs string
}

// References returns the Secrets and ConfigMaps that a RemoteAgent references.
func References(ra *v1alpha1.RemoteAgent) []*Reference {
	refs := sourcesOf(ra)
	all := append([]*Reference{refs.secret, refs.authorities, refs.certificate, refs.cardKeys}, refs.headers...)
	return slices.DeleteFunc(all, func(ref *Reference) bool { return ref == nil })
}

// Identify returns the identity that the user should correct if the agent rejects the credentials. In order of
// precedence, it comes from spec.authentication, the first secret header, or the client certificate.
func Identify(ra *v1alpha1.RemoteAgent) wire.Identity {
	if account := serviceAccountOf(ra); account != nil {
		return wire.Identity{
			ServiceAccount: account.ServiceAccountName,
			Audience:       account.Audience,
			Federated:      ra.Spec.Authentication.OAuth2 != nil,
		}
	}

	refs := sourcesOf(ra)
	ref := cmp.Or(refs.secret, cmp.Or(refs.headers...), refs.certificate)
	if ref == nil {
		return wire.Identity{}
	}
	return wire.Identity{Secret: ref.Name}
}

// sources groups a RemoteAgent's references by purpose. Unset references are nil.
type sources struct {
	// secret is the Secret of spec.authentication.
	secret *Reference
	// authorities is the CA bundle.
	authorities *Reference
	// certificate is the client certificate and its private key.
	certificate *Reference
	// cardKeys holds the keys that verify the agent card.
	cardKeys *Reference
	// headers has one element for each entry of spec.headers.
	headers []*Reference
}

func sourcesOf(ra *v1alpha1.RemoteAgent) sources {
	refs := sources{secret: authenticationSecret(ra.Spec.Authentication)}

	if spec := ra.Spec.TLS; spec != nil {
		refs.authorities = cmp.Or(
			newReference(KindSecret, spec.CASecretRef, ""),
			newReference(KindConfigMap, spec.CAConfigMapRef, ""),
		)
		if spec.ClientCertSecretRef != nil {
			refs.certificate = &Reference{
				Kind: KindSecret,
				Name: spec.ClientCertSecretRef.Name,
				Keys: []string{corev1.TLSCertKey, corev1.TLSPrivateKeyKey},
			}
		}
	}

	if ra.Spec.Verification != nil {
		refs.cardKeys = newReference(KindSecret, ra.Spec.Verification.SecretRef, "")
	}

	for i, header := range ra.Spec.Headers {
		field := fmt.Sprintf("spec.headers[%d].secretRef", i)
		refs.headers = append(refs.headers, newReference(KindSecret, header.SecretRef, field))
	}
	return refs
}

func authenticationSecret(spec *v1alpha1.Authentication) *Reference {
	if spec == nil {
		return nil
	}

	switch {
	case spec.Basic != nil:
		return &Reference{
			Kind:   KindSecret,
			Name:   spec.Basic.SecretRef.Name,
			Keys:   []string{corev1.BasicAuthUsernameKey, corev1.BasicAuthPasswordKey},
			sentAs: "spec.authentication.basic.secretRef",
		}
	case spec.Bearer != nil:
		return newReference(KindSecret, &spec.Bearer.SecretRef, "spec.authentication.bearer.secretRef")
	case spec.APIKey != nil:
		return newReference(KindSecret, &spec.APIKey.SecretRef, "spec.authentication.apiKey.secretRef")
	case spec.OAuth2 != nil:
		return newReference(KindSecret, spec.OAuth2.ClientSecretRef, "spec.authentication.oauth2.clientSecretRef")
	default:
		return nil
	}
}

func newReference(kind string, ref *v1alpha1.KeyReference, sentAs string) *Reference {
	if ref == nil {
		return nil
	}
	return &Reference{Kind: kind, Name: ref.Name, Keys: []string{ref.Key}, sentAs: sentAs}
}
