// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestLostResponseIsReplayedOnlyAtTheSameStore(t *testing.T) {
	t.Parallel()

	servers := map[string]func(t *testing.T) serverStarter{
		"the proxy":      newProxyStarter,
		"the Go library": newLibraryStarter,
	}
	for name, newStarter := range servers {
		t.Run(name+" gets a replay after a restart with its database", func(t *testing.T) {
			t.Parallel()
			database := filepath.Join(t.TempDir(), "agent.db")

			s, front := loseResponseAndRestart(t, newStarter(t), database, database)

			d := s.AwaitPhase("pay", v1alpha1.PhaseCompleted)
			assert.Equal(t, "recoveredBy", d.Status.RecoveredBy, v1alpha1.RecoveredByReplay)
			assert.Equal(t, "the messages after the restart", front.after.Calls()[harness.SendMessage], 1)
		})

		t.Run(name+" gets the message no second time after a restart with an empty database", func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()

			s, front := loseResponseAndRestart(t, newStarter(t), filepath.Join(dir, "lost.db"), filepath.Join(dir, "empty.db"))

			s.AwaitReason("pay", v1alpha1.ReasonOutcomeUnknown, "store was replaced")
			assert.Equal(t, "the messages before the restart", front.before.Calls()[harness.SendMessage], 1)
			assert.Equal(t, "the messages after the restart", front.after.Calls()[harness.SendMessage], 0)
		})
	}
}

// serverStarter starts a deduplicating server on an SQLite file, and returns its URL. Its card names publicURL.
type serverStarter func(database, publicURL string) string

// newProxyStarter gives each database an agent of its own, as if both were on one volume.
func newProxyStarter(t *testing.T) serverStarter {
	agents := map[string]*harness.Agent{}

	return func(database, _ string) string {
		if agents[database] == nil {
			agents[database] = harness.StartAgent(t, "--dedup=false")
		}
		return harness.StartDedupProxy(t, agents[database].URL, "--store=sqlite:"+database).URL
	}
}

func newLibraryStarter(t *testing.T) serverStarter {
	complete := func(context.Context, *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield func(a2a.Event, error) bool) {
			yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("paid")), nil)
		}
	}

	return func(database, publicURL string) string {
		db, err := sqlite.Open(t.Context(), database)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })

		agent, err := idempotency.New(t.Context(), idempotency.Config{
			DB:        db,
			Executor:  a2asrv.AgentExecutorFunc(complete),
			Principal: idempotency.SingleCaller,
			Card: &a2a.AgentCard{
				Name:                "Payer",
				Skills:              []a2a.AgentSkill{},
				SupportedInterfaces: []*a2a.AgentInterface{a2a.NewAgentInterface(publicURL, a2a.TransportProtocolJSONRPC)},
			},
		})
		if err != nil {
			t.Fatal(err)
		}

		server := httptest.NewServer(agent)
		t.Cleanup(server.Close)
		return server.URL
	}
}

// restartingServer is one address for two processes. The second takes over as soon as the first has got a message.
type restartingServer struct {
	before *harness.Relay
	after  *harness.Relay
}

func (s *restartingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.before.Calls()[harness.SendMessage] == 0 {
		s.before.ServeHTTP(w, r)
		return
	}
	s.after.ServeHTTP(w, r)
}

// loseResponseAndRestart sends the job "pay" to a server on one database, drops the response, and continues on another.
// The contract would let either a replay or an empty lookup send the message again.
func loseResponseAndRestart(t *testing.T, start serverStarter, before, after string) (*harness.Space, *restartingServer) {
	t.Helper()

	front := &restartingServer{}
	server := httptest.NewUnstartedServer(front)
	url := "http://" + server.Listener.Addr().String()
	front.before = harness.StartRelay(t, start(before, url), nil)
	front.after = harness.StartRelay(t, start(after, url), nil)
	front.before.LoseAnswers(1)
	server.Start()
	t.Cleanup(server.Close)

	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(url).AttemptTimeout(5*time.Second).Lookup(v1alpha1.LookupAuthoritative, time.Second).Build())
	s.Create(s.Reconciliation("pay").Build())
	return s, front
}
