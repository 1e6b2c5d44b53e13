// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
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

// flows are what users do. "d" is the job, "a" a reply to it, and "r" a refinement of it.
var flows = []flow{
	{
		name:    "send",
		begin:   createJob,
		objects: []string{"d"},
		cut:     "d",
	},
	{
		name:    "recover",
		begin:   createJob,
		objects: []string{"d"},
		cut:     "d",
		loses:   1,
	},
	{
		// The writes are the claim, the journal, the mark on the job, the reply's end in its journal and in its status, and
		// the job's completion.
		name:    "reply",
		prepare: prepareQuestion,
		begin:   createReply,
		objects: []string{"a", "d"},
		cut:     "a",
	},
	{
		name: "refine",
		prepare: func(r *run) {
			createJob(r)
			r.space.AwaitPhase("d", v1alpha1.PhaseCompleted)
		},
		begin: func(r *run) {
			r.space.Create(r.space.Refinement("r", "d", "leave out bank fees").MessageID(r.message("r")).Build())
		},
		objects: []string{"r"},
		cut:     "r",
	},
	{
		// The first write schedules the retry. The retry completes only if it reads the corrected input.
		name:       "retry",
		holdsPolls: true,
		prepare: func(r *run) {
			r.createFailingJob(&v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: time.Second}})
			r.space.Await("d", "to be bound", hasTask)
			requireNoError(r.t, r.space.Client.Update(r.t.Context(), r.ledgerInput(harness.LedgerTable)))
		},
		begin:   func(*run) {},
		objects: []string{"d"},
		cut:     "d",
		retries: 1,
	},
	{
		// The retry fails too, so a request that is carried out twice would start a third task.
		name: "request",
		prepare: func(r *run) {
			r.createFailingJob(nil)
			r.space.AwaitPhase("d", v1alpha1.PhaseFailed)
		},
		begin: func(r *run) {
			request := fmt.Sprintf(`{"spec":{"retryRequest":{"number":1,"messageId":%q}}}`, r.message("d"))
			r.space.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", request)
		},
		objects: []string{"d"},
		cut:     "d",
		retries: 1,
	},
	{
		name:    "cancel",
		slow:    true,
		prepare: prepareRunningTask,
		begin: func(r *run) {
			r.space.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", `{"spec":{"cancel":true}}`)
		},
		objects: []string{"d"},
	},
	{
		name:    "delete",
		slow:    true,
		prepare: prepareRunningTask,
		begin:   func(r *run) { r.space.Delete(r.space.Get("d")) },
		objects: []string{"d"},
		deleted: true,
	},
}

// plan names the flow under a contract, in subtests, golden files and the report.
func (f *flow) plan(c contract) string { return f.name + "/" + c.name }

func createJob(r *run) {
	r.space.Create(r.space.Reconciliation("d").MessageID(r.message("d")).Build())
}

func createReply(r *run) {
	r.space.Create(r.space.Reply("a", "d", "approve").MessageID(r.message("a")).Build())
}

func prepareQuestion(r *run) {
	r.space.Create(r.space.Question("d").MessageID(r.message("d")).Build())
	r.space.AwaitPhase("d", v1alpha1.PhaseInputRequired)
}

func prepareRunningTask(r *run) {
	createJob(r)
	r.taskToCancel = r.space.Await("d", "to be bound", hasTask).Status.TaskID
}

func hasTask(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" }

func hasEnded(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() || d.Status.Phase == v1alpha1.PhaseUnknown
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

func findFlow(name string) flow {
	return flows[slices.IndexFunc(flows, func(f flow) bool { return f.name == name })]
}
