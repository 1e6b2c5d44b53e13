// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// run is one play of a flow.
type run struct {
	t        testing.TB
	flow     *flow
	contract contract
	space    *harness.Space
	agent    *harness.Agent
	crashes  []crash
	script   *script
	proxy    *harness.APIProxy
	relay    *harness.Relay
	history  *history
	manager  *harness.Process
	// allowedExtraWrites is the number of extra mutating calls that the run may make.
	allowedExtraWrites int
	// isRestored is set if the Delegations were created again, from a backup or from Git.
	isRestored bool
	// begun is set when the flow has begun.
	begun atomic.Bool
	// taskToCancel is the id of a running task that must end canceled, if any.
	taskToCancel string
	// preparationWrites is how many writes there were before the flow began.
	preparationWrites int
	// flags are the managers' flags. pushes counts the pushes that they accepted.
	flags  []string
	pushes atomic.Int32
}

// message is the messageId of an object of this run; many runs share an agent.
func (r *run) message(name string) string { return r.space.Namespace + "." + name }

// fault describes what is wrong with the managers' environment.
type fault struct {
	name string
	// view is middleware between the managers and the API server.
	view func(*run) harness.Around
	// agent is middleware between the managers and the agent.
	agent func(*run) harness.Around
	// during runs after the flow has begun.
	during func(*run)
	// managers is the number of concurrent managers; 0 means one.
	managers int
	// hints enables streams and pushes. Otherwise the operator only polls.
	hints bool
	// extraWrites is the number of extra mutating calls that the fault may cost.
	extraWrites int
	// endsAtCrash is whether the play ends with its crash, so that the test decides what the next manager finds.
	endsAtCrash bool
	// quick is whether the fault runs without -full.
	quick bool
}

// play runs a flow with its crashes.
func (f *flow) play(t testing.TB, agent *harness.Agent, c contract, crashes []crash) *run {
	t.Helper()
	return f.playWithFault(t, agent, c, crashes, fault{})
}

// playWithFault runs a flow with its crashes and a fault.
func (f *flow) playWithFault(t testing.TB, agent *harness.Agent, c contract, crashes []crash, injected fault) *run {
	t.Helper()
	r := &run{t: t, flow: f, contract: c, space: cluster.Space(t), agent: agent, crashes: crashes, script: newScript(crashes)}
	begun := make(chan struct{})
	r.startProxies(injected, begun)
	r.history = watch(t, r.space.Namespace)
	r.prepare(injected)

	r.preparationWrites = r.script.mutations()
	r.script.responsesToLose = f.loses
	r.script.begin(r.manager.Kill)
	f.begin(r)
	r.begun.Store(true)
	close(begun)

	if injected.during != nil {
		injected.during(r)
	}

	if injected.endsAtCrash {
		harness.AwaitClosed(t, r.script.crashed, "the crash")
	} else {
		r.awaitEnd()
	}

	return r
}

// startProxies puts the script and the fault between the managers and both the API server and the agent.
func (r *run) startProxies(injected fault, begun <-chan struct{}) {
	toAPIServer := []harness.Around{r.script.around(apiCall)}
	if injected.view != nil {
		toAPIServer = append(toAPIServer, injected.view(r))
	}
	r.proxy = r.space.StartAPIProxy(toAPIServer...)

	var toAgent []harness.Around
	if injected.agent != nil {
		toAgent = append(toAgent, injected.agent(r))
	}
	toAgent = append(toAgent, r.script.around(agentCall(r.t)))
	if r.flow.holdsPolls {
		toAgent = append(toAgent, holdPolls(r.t, begun))
	}
	r.relay = harness.StartRelay(r.t, r.agent.URL, nil, toAgent...)
}

// prepare starts the managers, and creates the RemoteAgent and the flow's starting point.
func (r *run) prepare(injected fault) {
	initialTimeout := attemptTimeout
	if r.flow.prepare != nil {
		initialTimeout = prepareTimeout
	}
	remoteAgent := r.space.RemoteAgent(r.relay.URL).AttemptTimeout(initialTimeout).Poll(poll, poll).
		Lookup(r.contract.lookup, consistencyDelay)
	if injected.hints {
		r.enableHints(remoteAgent)
	}

	began := time.Now()
	r.manager = r.space.StartManagerBehind(r.proxy, r.flags...)
	for range injected.managers - 1 {
		r.space.StartManagerBehind(r.proxy, r.flags...)
	}
	r.space.Create(remoteAgent.Build())
	r.space.AwaitAgentReady(harness.AgentName)
	timeout := attemptTimeoutFor(time.Since(began))

	if r.flow.prepare != nil {
		r.flow.prepare(r)
	}

	if timeout != initialTimeout {
		r.patchAgent(fmt.Sprintf(`{"spec":{"delivery":{"attemptTimeout":%q}}}`, timeout))
	}
}

// awaitEnd waits until the flow is over, and replaces each manager that crashes.
func (r *run) awaitEnd() {
	for {
		select {
		case <-r.script.crashed:
			r.restartManager()
			continue
		default:
		}

		if r.over() || r.history.silent(2*harness.Patience) {
			return
		}
		r.history.next(50 * time.Millisecond)
	}
}

func (r *run) restartManager() {
	r.manager = r.space.StartManagerBehind(r.proxy, r.flags...)
	r.script.begin(r.manager.Kill)
}

// patchAgent edits the RemoteAgent, and waits until the manager has seen the edit.
func (r *run) patchAgent(patch string) {
	r.t.Helper()
	agent := r.space.RemoteAgent("").Build()
	requireNoError(r.t, r.space.Client.Patch(r.t.Context(), agent, client.RawPatch(types.MergePatchType, []byte(patch))))

	harness.Eventually(r.t, harness.Patience, "the RemoteAgent's change to be seen", func(ctx context.Context) (bool, string) {
		if err := r.space.Client.Get(ctx, client.ObjectKeyFromObject(agent), agent); err != nil {
			return false, err.Error()
		}

		observed := agent.Status.ObservedGeneration
		return observed == agent.Generation, fmt.Sprintf("observed generation %d of %d", observed, agent.Generation)
	})
}

// over reports whether all objects have ended.
func (r *run) over() bool {
	for _, name := range r.flow.objects {
		d := r.find(name)
		if d == nil {
			continue
		}

		isDone := !r.flow.deleted && d.Status.Delivery.Retry >= r.flow.retries && hasEnded(d)
		if !isDone {
			return r.awaitsUnknownReply(d)
		}
	}

	return true
}

// awaitsUnknownReply reports whether a job waits for a reply whose outcome is Unknown.
func (r *run) awaitsUnknownReply(job *v1alpha1.Delegation) bool {
	hasReply := r.flow.cut != "" && r.flow.cut != job.Name
	if !hasReply || job.Status.Phase != v1alpha1.PhaseInputRequired {
		return false
	}

	reply := r.find(r.flow.cut)
	return reply != nil && reply.Status.Phase == v1alpha1.PhaseUnknown
}

// find returns a Delegation, or nil if it doesn't exist.
func (r *run) find(name string) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	err := r.space.Client.Get(r.t.Context(), types.NamespacedName{Namespace: r.space.Namespace, Name: name}, d)
	if client.IgnoreNotFound(err) != nil {
		r.t.Fatal(err)
	}
	if err != nil {
		return nil
	}
	return d
}

// holdPolls is middleware that delays each poll until a channel is closed.
func holdPolls(t testing.TB, until <-chan struct{}) harness.Around {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isAgentCall(t, r, "GetTask") {
				select {
				case <-until:
				case <-r.Context().Done():
				}
			}
			next.ServeHTTP(w, r)
		})
	}
}
