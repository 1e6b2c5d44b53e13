// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file creates an agent's client, and replaces it when the RemoteAgent or its credentials change.

// cachedClient is shared by all reconciles, so that they reuse its connections.
type cachedClient struct {
	*agentclient.Client
	// version identifies the inputs from which the client was created.
	version string
	// endpoint is the digest of the client's endpoint.
	endpoint string
}

// attachClient sets a.Client. An error is either an *auth.Error or temporary.
func (a *Agent) attachClient(ctx context.Context, ra *v1alpha1.RemoteAgent, deleting bool) error {
	credentials, err := a.pool.resourceVersions(ctx, ra, auth.References(ra))
	if problem := ExplainAuth(err); problem != nil && deleting {
		if last := a.state.fallbackClient(ra); last != nil {
			a.use(last)
			a.Recheck = a.pool.RecheckAfter(problem)
			return nil
		}
	}
	if err != nil {
		return err
	}
	a.Credentials = credentials

	card := cardOf(ra)
	version := fmt.Sprintln(a.Endpoint, ra.Generation, a.Credentials, a.Deduplicates, a.Version,
		card.Internal.ActiveExtensions, card.Internal.SingleTextPart)
	if current := a.state.currentClient(); current != nil && current.version == version {
		a.use(current)
		return nil
	}

	created, err := a.newClient(ctx, ra)
	if err != nil {
		return err
	}
	a.use(a.state.storeClient(&cachedClient{Client: created, version: version, endpoint: a.Endpoint}))

	return nil
}

func (a *Agent) use(cached *cachedClient) {
	a.Client = cached.Client
	a.Endpoint = cached.endpoint
}

func (a *Agent) newClient(ctx context.Context, ra *v1alpha1.RemoteAgent) (*agentclient.Client, error) {
	creds, err := a.pool.Credentials.For(ctx, ra)
	if err != nil {
		return nil, err
	}

	created, err := agentclient.New(agentclient.Config{
		Network:        a.pool.Network(ra, creds.TLS),
		Interface:      *ra.Status.Endpoint,
		Authorize:      creds.Authorize,
		Renew:          creds.Renew,
		Suspect:        creds.Suspect,
		Header:         creds.Header,
		Secrets:        creds.Secrets,
		History:        &a.state.secrets,
		Deduplicates:   a.Deduplicates,
		Blocking:       !*ra.EffectiveDelivery().ReturnImmediately,
		SessionHeader:  string(ra.Spec.SessionHeader),
		Extensions:     cardOf(ra).Internal.ActiveExtensions,
		SingleTextPart: cardOf(ra).Internal.SingleTextPart,
		Now:            a.pool.Clock.Now,
	})
	if err != nil {
		return nil, &auth.Error{
			Reason:  v1alpha1.ReasonWrongEndpoint,
			Summary: "wrong URL or protocol",
			Message: textutil.CleanLine(err.Error()),
		}
	}

	return created, nil
}

func cardOf(ra *v1alpha1.RemoteAgent) v1alpha1.CardStatus {
	return ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{})
}

// Network returns the network for a RemoteAgent's requests. It connects only where the egress policy allows.
func (p *Pool) Network(ra *v1alpha1.RemoteAgent, tlsConfig *tls.Config) agentclient.Network {
	return agentclient.Network{DialContext: p.Egress.DialContext, TLS: tlsConfig, Namespace: ra.Namespace}
}

func (s *agentState) currentClient() *cachedClient {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.client
}

// storeClient returns the client that all workers use from now on. If several workers create the same version
// concurrently, the first one wins.
func (s *agentState) storeClient(created *cachedClient) *cachedClient {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.client != nil && s.client.version == created.version {
		created.Close()
		return s.client
	}

	if s.client != nil {
		s.client.Close()
	}
	s.client = created

	return created
}

// fallbackClient returns the client that was created while the credentials still existed. A namespace that is being
// deleted loses its Secrets before its tasks are canceled. The result is nil if that client has another endpoint, or if
// the keys for the card's signature may have been withdrawn.
func (s *agentState) fallbackClient(ra *v1alpha1.RemoteAgent) *cachedClient {
	needsVerification := ra.Spec.Verification != nil && ra.DeletionTimestamp == nil
	if needsVerification || ra.Status.Endpoint == nil {
		return nil
	}

	last := s.currentClient()
	if last == nil || last.endpoint != digestEndpoint(ra.Status.Endpoint) {
		return nil
	}

	return last
}

func (s *agentState) closeClient() {
	if current := s.currentClient(); current != nil {
		current.Close()
	}
}

// WatchedVersions returns a string that changes whenever a watched object with the agent's credentials does. It
// reads only from the cache.
func (p *Pool) WatchedVersions(ctx context.Context, ra *v1alpha1.RemoteAgent) string {
	var versions []string
	for _, ref := range auth.References(ra) {
		if p.isWatched(ref) {
			version, _ := p.resourceVersions(ctx, ra, []*auth.Reference{ref}) // empty for a missing object
			versions = append(versions, version)
		}
	}

	return strings.Join(versions, "/")
}

// resourceVersions joins the resourceVersions of the objects that hold the agent's credentials.
func (p *Pool) resourceVersions(ctx context.Context, ra *v1alpha1.RemoteAgent, refs []*auth.Reference) (string, error) {
	var versions []string
	for _, ref := range refs {
		name := types.NamespacedName{Namespace: ra.Namespace, Name: ref.Name}

		object, err := p.getMetadata(ctx, ref.Kind, name, p.isWatched(ref))
		switch {
		case apierrors.IsNotFound(err):
			return "", p.Credentials.Explain(ra, ref, auth.ErrNotFound)
		case apierrors.IsForbidden(err) && ref.Kind == auth.KindSecret:
			return "", p.Credentials.Explain(ra, ref, auth.ErrUnreadable)
		case err != nil:
			return "", err
		}

		versions = append(versions, object.ResourceVersion)
	}

	return strings.Join(versions, "/"), nil
}

func (p *Pool) isWatched(ref *auth.Reference) bool {
	return !p.UnwatchedSecrets || ref.Kind != auth.KindSecret
}

// RecheckAfter returns how soon to recheck a problem that may be caused by a Secret, or zero if Secrets are watched.
func (p *Pool) RecheckAfter(problem *record.Report) time.Duration {
	if problem == nil || !p.UnwatchedSecrets {
		return 0
	}

	return UnwatchedRecheckInterval
}

// ExplainAuth converts an error about credentials or egress into a report. It returns nil for any other error.
func ExplainAuth(err error) *record.Report {
	authErr := auth.AsError(err)
	if authErr == nil {
		return nil
	}

	return &record.Report{Reason: authErr.Reason, Summary: authErr.Summary, Message: authErr.Message}
}
