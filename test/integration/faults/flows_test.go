// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// contract is an agent's behavior, as its RemoteAgent declares it.
type contract struct {
	name         string
	deduplicates bool
	lookup       v1alpha1.LookupMode
	// canStayUnknown is whether an outcome may stay Unknown.
	canStayUnknown bool
}

var contracts = []contract{
	{name: "MessageID", deduplicates: true, lookup: v1alpha1.LookupBestEffort},
	{name: "Authoritative", lookup: v1alpha1.LookupAuthoritative},
	{name: "BestEffort", lookup: v1alpha1.LookupBestEffort, canStayUnknown: true},
	{name: "None", lookup: v1alpha1.LookupNone, canStayUnknown: true},
}

// These times are short enough for thousands of runs, and long enough for a busy machine.
const (
	attemptTimeout = 6 * time.Second
	// During the preparation, a busy machine or a lagging watch must not make an outcome Unknown.
	prepareTimeout   = time.Minute
	consistencyDelay = time.Second
	poll             = time.Second
)

// flow is one thing that a user does. prepare creates its starting point, without faults.
type flow struct {
	name    string
	slow    bool // its tasks last until they are canceled
	prepare func(*run)
	begin   func(*run)
	// objects are the Delegations whose end the run waits for.
	objects []string
	// deleted is whether the objects must disappear.
	deleted bool
	// cut is the object whose message a crash may cut off.
	cut string
	// loses is the number of responses that the relay drops.
	loses int
	// retries is how often the job "d" runs again.
	retries int32
	// holdsPolls is whether polls get no response until the flow begins.
	holdsPolls bool
}

var flows = []flow{
	{name: "send", begin: begins("d"), objects: []string{"d"}, cut: "d"},
	{name: "recover", begin: begins("d"), objects: []string{"d"}, cut: "d", loses: 1},
	// The writes are the claim, the journal, the mark on the job, the reply's end in its journal and in its status, and
	// the job's completion.
	{name: "reply", prepare: func(r *run) {
		r.space.Create(r.space.Question("d").MessageID(r.message("d")).Build())
		r.space.AwaitPhase("d", v1alpha1.PhaseInputRequired)
	}, begin: func(r *run) {
		r.space.Create(r.space.Reply("a", "d", "approve").MessageID(r.message("a")).Build())
	}, objects: []string{"a", "d"}, cut: "a"},
	{name: "refine", prepare: func(r *run) {
		begins("d")(r)
		r.space.AwaitPhase("d", v1alpha1.PhaseCompleted)
	}, begin: func(r *run) {
		r.space.Create(r.space.Refinement("r", "d", "leave out bank fees").MessageID(r.message("r")).Build())
	}, objects: []string{"r"}, cut: "r"},
	// The first write schedules the retry. The retry completes only if it reads the corrected input.
	{name: "retry", holdsPolls: true, prepare: func(r *run) {
		r.createFailingJob(&v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: time.Second}})
		r.space.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
		if err := r.space.Client.Update(r.t.Context(), r.ledgerInput(harness.LedgerTable)); err != nil {
			r.t.Fatal(err)
		}
	}, begin: func(*run) {}, objects: []string{"d"}, cut: "d", retries: 1},
	// The retry fails too, so a request that is carried out twice would start a third task.
	{name: "request", prepare: func(r *run) {
		r.createFailingJob(nil)
		r.space.AwaitPhase("d", v1alpha1.PhaseFailed)
	}, begin: func(r *run) {
		request := fmt.Sprintf(`{"spec":{"retryRequest":{"number":1,"messageId":%q}}}`, r.message("d"))
		r.space.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", request)
	}, objects: []string{"d"}, cut: "d", retries: 1},
	{name: "cancel", slow: true, prepare: working, begin: func(r *run) {
		r.space.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", `{"spec":{"cancel":true}}`)
	}, objects: []string{"d"}},
	{
		name:    "delete",
		slow:    true,
		prepare: working,
		begin:   func(r *run) { r.space.Delete(r.space.Get("d")) },
		objects: []string{"d"},
		deleted: true,
	},
}

func begins(name string) func(*run) {
	return func(r *run) { r.space.Create(r.space.Reconciliation(name).MessageID(r.message(name)).Build()) }
}

func working(r *run) {
	begins("d")(r)
	r.task = r.space.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" }).Status.TaskID
}

// createFailingJob creates the job "d", whose tasks fail until its input is corrected.
func (r *run) createFailingJob(policy *v1alpha1.RetryPolicy) {
	r.space.Create(r.ledgerInput(strings.Replace(harness.LedgerTable, "-100.00", "unknown", 1)))
	r.space.Create(r.space.Delegation("d").FileFrom("input", "ledger.csv").File("bank.csv", harness.BankTable).
		MessageID(r.message("d")).With(func(spec *v1alpha1.DelegationSpec) { spec.Retry = policy }).Build())
}

func (r *run) ledgerInput(table string) *corev1.ConfigMap {
	return r.space.ConfigMap("input", map[string]string{"ledger.csv": table})
}

// holdPolls is middleware that delays each poll until a channel is closed.
func holdPolls(t testing.TB, until <-chan struct{}) harness.Around {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if site, _ := agentCall(t)(r); site == agentSite("GetTask") {
				select {
				case <-until:
				case <-r.Context().Done():
				}
			}
			next.ServeHTTP(w, r)
		})
	}
}

// run is one play of a flow.
type run struct {
	t        testing.TB
	flow     *flow
	contract contract
	space    *harness.Space
	agent    *harness.Agent
	script   *script
	proxy    *harness.APIProxy
	relay    *harness.Relay
	history  *history
	manager  *harness.Process
	// allowed is the number of extra mutating calls that the run may make.
	allowed int
	// isRestored is set if the Delegations were created again, from a backup or from Git.
	isRestored bool
	// begun is set when the flow has begun.
	begun atomic.Bool
	// task is the id of the running task that prepare created, if any.
	task string
	// started is how many writes there were before the flow began.
	started int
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
	// extra is the number of extra mutating calls that the fault may cost.
	extra int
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
func (f *flow) playWithFault(t testing.TB, agent *harness.Agent, c contract, crashes []crash, wrong fault) *run {
	t.Helper()
	r := &run{t: t, flow: f, contract: c, space: cluster.Space(t), agent: agent, script: newScript(crashes)}
	around := []harness.Around{r.script.around(apiCall)}
	if wrong.view != nil {
		around = append(around, wrong.view(r))
	}
	r.proxy = r.space.StartAPIProxy(around...)
	before := []harness.Around{r.script.around(agentCall(t))}
	if wrong.agent != nil {
		before = append([]harness.Around{wrong.agent(r)}, before...)
	}
	begun := make(chan struct{})
	if f.holdsPolls {
		before = append(before, holdPolls(t, begun))
	}
	r.relay = harness.StartRelay(t, agent.URL, nil, before...)
	r.history = watch(t, r.space.Namespace)
	ra := r.space.RemoteAgent(r.relay.URL).AttemptTimeout(prepareTimeout).Poll(poll, poll).Lookup(c.lookup, consistencyDelay)
	if f.prepare == nil {
		ra.AttemptTimeout(attemptTimeout)
	}
	if wrong.hints {
		r.enableHints(ra)
	}
	r.manager = r.space.StartManagerBehind(r.proxy, r.flags...)
	for range wrong.managers - 1 {
		r.space.StartManagerBehind(r.proxy, r.flags...)
	}
	r.space.Create(ra.Build())
	r.space.AwaitAgentReady(harness.AgentName)
	if f.prepare != nil {
		f.prepare(r)
		r.shortenAttempts()
	}
	r.started = r.script.mutations()
	r.script.loseAnswers = f.loses
	r.script.begin(r.manager.Kill)
	f.begin(r)
	r.begun.Store(true)
	close(begun)
	if wrong.during != nil {
		wrong.during(r)
	}
	if wrong.endsAtCrash {
		harness.AwaitClosed(t, r.script.crashed, "the crash")
	} else {
		r.awaitEnd()
	}
	return r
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

// shortenAttempts sets attemptTimeout after the preparation.
func (r *run) shortenAttempts() {
	r.patchAgent(fmt.Sprintf(`{"spec":{"delivery":{"attemptTimeout":%q}}}`, attemptTimeout))
}

// patchAgent edits the RemoteAgent, and waits until the manager has seen the edit.
func (r *run) patchAgent(patch string) {
	ra := r.space.RemoteAgent("").Build()
	if err := r.space.Client.Patch(r.t.Context(), ra, client.RawPatch(types.MergePatchType, []byte(patch))); err != nil {
		r.t.Fatal(err)
	}
	harness.Eventually(r.t, harness.Patience, "the RemoteAgent's change to be seen", func(ctx context.Context) (bool, string) {
		err := r.space.Client.Get(ctx, client.ObjectKeyFromObject(ra), ra)
		return err == nil && ra.Status.ObservedGeneration == ra.Generation, fmt.Sprint(err, " ", ra.Generation, " ", ra.Status.ObservedGeneration)
	})
}

// over reports whether all objects have ended.
func (r *run) over() bool {
	for _, name := range r.flow.objects {
		d := r.find(name)
		if d != nil && (r.flow.deleted || d.Status.Delivery.Retry < r.flow.retries ||
			(!d.Status.Phase.Finished() && d.Status.Phase != v1alpha1.PhaseUnknown)) {
			return r.cutOff(name, d)
		}
	}
	return true
}

// cutOff reports whether an object waits for a reply whose outcome is Unknown.
func (r *run) cutOff(name string, d *v1alpha1.Delegation) bool {
	if r.flow.cut == "" {
		return false
	}
	cut := r.find(r.flow.cut)
	return name != r.flow.cut && d.Status.Phase == v1alpha1.PhaseInputRequired && cut != nil && cut.Status.Phase == v1alpha1.PhaseUnknown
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
