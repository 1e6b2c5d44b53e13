// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"
)

// maxLenders is how many tokens an index can fall back on.
const maxLenders = 8

// login is a user's connection to the API server.
type login struct {
	// id is the hash of the token, so that a cache that is keyed by it holds no credential.
	id     [sha256.Size]byte
	client client.WithWatch
}

func newLogin(token string, c client.WithWatch) login {
	return login{id: sha256.Sum256([]byte(token)), client: c}
}

// lenders holds the logins of an index's latest readers. The web UI has no credentials of its own, so the index lists
// and watches with theirs.
type lenders struct {
	mu sync.Mutex
	// recent is sorted oldest first.
	recent []*lender
	// added wakes the one goroutine that calls await. Its capacity is 1.
	added chan struct{}
}

type lender struct {
	login
	seen time.Time
}

// add records a login that has just passed the index's access check, and forgets those that are no longer in use.
func (l *lenders) add(user login) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.recent = slices.DeleteFunc(l.recent, func(other *lender) bool {
		return other.id == user.id || time.Since(other.seen) > indexTTL
	})
	if len(l.recent) == maxLenders {
		l.recent = slices.Delete(l.recent, 0, 1)
	}
	l.recent = append(l.recent, &lender{login: user, seen: time.Now()})

	select {
	case l.added <- struct{}{}:
	default:
	}
}

// await returns the latest lender, whose token is the least likely to have expired. If there is none, it waits.
func (l *lenders) await(ctx context.Context) (*lender, error) {
	for {
		if latest := l.latest(); latest != nil {
			return latest, nil
		}

		select {
		case <-l.added:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// latest returns nil if there is no lender.
func (l *lenders) latest() *lender {
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.recent) == 0 {
		return nil
	}
	return l.recent[len(l.recent)-1]
}

// remove forgets a lender whom the API server has denied.
func (l *lenders) remove(denied *lender) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.recent = slices.DeleteFunc(l.recent, func(other *lender) bool { return other == denied })
}
