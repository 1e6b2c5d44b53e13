// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/oauth2"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Reasons why a ServiceAccount token can't be used.
var (
	ErrForbidden = errors.New("the operator is not allowed to request its tokens")
	ErrAudience  = errors.New("the API server itself accepts tokens for this audience, so the operator sends none")

	errTokenRequest = errors.New("the API server refuses a token for the audience or the expiration")
)

// serviceAccount is the ServiceAccount that a RemoteAgent authenticates as. It is always in the RemoteAgent's own
// namespace.
type serviceAccount struct {
	v1alpha1.ServiceAccountTokenAuthentication
	// ra is a copy of the RemoteAgent.
	ra *v1alpha1.RemoteAgent
	// field is the path of the field that references the ServiceAccount.
	field string
	// receiver describes who receives the tokens, for error messages.
	receiver string
}

// serviceAccountOf returns the ServiceAccount that a RemoteAgent references, or nil if there is none.
func serviceAccountOf(ra *v1alpha1.RemoteAgent) *serviceAccount {
	newAccount := func(spec *v1alpha1.ServiceAccountTokenAuthentication, field, receiver string) *serviceAccount {
		return &serviceAccount{
			ServiceAccountTokenAuthentication: *spec,
			ra:                                ra.DeepCopy(),
			field:                             field,
			receiver:                          receiver,
		}
	}

	spec := ptr.Deref(ra.Spec.Authentication, v1alpha1.Authentication{})
	oauth := ptr.Deref(spec.OAuth2, v1alpha1.OAuth2Authentication{})
	switch {
	case oauth.ClientAssertion != nil:
		return newAccount(oauth.ClientAssertion, "spec.authentication.oauth2.clientAssertion", "token endpoint")
	case oauth.TokenExchange != nil:
		return newAccount(oauth.TokenExchange, "spec.authentication.oauth2.tokenExchange", "token endpoint")
	case spec.ServiceAccountToken != nil:
		return newAccount(spec.ServiceAccountToken, "spec.authentication.serviceAccountToken", "agent")
	default:
		return nil
	}
}

// serviceAccountTokens returns the token cache for spec.authentication.serviceAccountToken.
func (p *Provider) serviceAccountTokens(account *serviceAccount) *tokenCache {
	cache := &tokenCache{
		clock: p.Clock,
		fetch: func(ctx context.Context) (*oauth2.Token, error) { return p.requestToken(ctx, account) },
	}
	return p.tokens.get(account.ra.UID, cache, account.ra.Namespace, account.ServiceAccountTokenAuthentication)
}

// requestToken requests a ServiceAccount token. It is the only source of such tokens, so none escapes the review below.
func (p *Provider) requestToken(ctx context.Context, account *serviceAccount) (*oauth2.Token, error) {
	object := &corev1.ServiceAccount{
		ObjectMeta: metav1.ObjectMeta{Namespace: account.ra.Namespace, Name: account.ServiceAccountName},
	}
	request := &authenticationv1.TokenRequest{
		Spec: authenticationv1.TokenRequestSpec{
			Audiences:         []string{account.Audience},
			ExpirationSeconds: ptr.To(int64(account.Expiration.Seconds())),
		},
	}
	if err := p.Cluster.SubResource("token").Create(ctx, object, request); err != nil {
		return nil, p.explainServiceAccount(account, err)
	}

	// A token that the API server accepts would give its receiver the ServiceAccount's permissions in the cluster.
	review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: request.Status.Token}}
	if err := p.Cluster.Create(ctx, review); err != nil {
		return nil, p.explainServiceAccount(account, err)
	}
	if review.Status.Authenticated {
		return nil, p.explainServiceAccount(account, ErrAudience)
	}

	return &oauth2.Token{AccessToken: request.Status.Token, Expiry: request.Status.ExpirationTimestamp.Time}, nil
}

// explainServiceAccount converts a failed token request or review to an *Error, unless the failure is transient.
func (p *Provider) explainServiceAccount(account *serviceAccount, err error) error {
	ra := account.ra
	ref := Reference{Kind: KindServiceAccount, Name: account.ServiceAccountName}

	switch {
	case errors.Is(err, ErrAudience):
		remedy := "name the " + account.receiver + "'s own audience in " + account.field + ".audience"
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, err, remedy)
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, errTokenRequest, "correct "+account.field)
	case apierrors.IsNotFound(err):
		return ref.newError(ra, v1alpha1.ReasonObjectNotFound, ErrNotFound, "create it")
	case apierrors.IsForbidden(err):
		remedy := p.DescribeGrant(tokenRole) +
			", which grants create on serviceaccounts/token. An installation for some namespaces also needs " +
			"a ClusterRole with create on tokenreviews.authentication.k8s.io, and a ClusterRoleBinding"
		return ref.newError(ra, v1alpha1.ReasonAccessDenied, ErrForbidden, remedy)
	default:
		reason := cmp.Or(string(apierrors.ReasonForError(err)), "the API server can't be reached")
		return fmt.Errorf("requesting a token of ServiceAccount %s in namespace %s: %s", ref.Name, ra.Namespace, reason)
	}
}
