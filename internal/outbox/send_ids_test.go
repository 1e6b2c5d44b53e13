// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// tenant makes the Delegation one of namespace tenant to a RemoteAgent of namespace books, with ids as given.
func tenant(messageID, contextID string) *world {
	w := oldWorld().result(wire.ListTasks, wire.Absent)
	w.Agent.Shared = true
	d := w.Delegation
	d.Namespace, d.Spec.AgentRef = "tenant", v1alpha1.AgentReference{Name: "finance", Namespace: "books"}
	d.Spec.MessageID, d.Spec.ContextID = messageID, contextID
	return w
}

// owner is a Delegation of the RemoteAgent's own namespace, books, which is open to others.
func owner(messageID, contextID string) *world {
	w := tenant(messageID, contextID)
	w.Delegation.Namespace, w.Delegation.Spec.AgentRef = "books", v1alpha1.AgentReference{Name: "finance"}
	return w
}

// contextOf returns the contextId that the operator sends for a tenant's own name of a conversation.
func contextOf(namespace, name string) string {
	d := &v1alpha1.Delegation{}
	d.Namespace, d.Spec.ContextID, d.Spec.AgentRef.Namespace = namespace, name, "elsewhere"
	return record.MapContextID(d)
}

func TestTenantIDs(t *testing.T) {
	sent := func(name string, w *world, messageID, contextID string) row {
		return row{name: name, world: w, want: Call{Operation: wire.SendMessage}, check: mints(messageID, contextID)}
	}
	alone := owner("tenant/m-1", "c-1")
	alone.Agent.Shared = false
	mapped, generated := contextOf("tenant", "c-1"), record.GenerateContextID("tenant", "tenant/m-1")
	const version4 = "01a22a8f-6c94-464a-8466-f4f6f8eeaf80"
	for _, r := range []row{
		sent("a tenant's messageId gets its namespace, and its contextId is mapped", tenant("m-1", "c-1"), "tenant/m-1", mapped),
		sent("a tenant's generated ids derive from its namespace and the UID",
			tenant("", ""), "tenant/uid-1", record.GenerateContextID("tenant", "tenant/uid-1")),
		sent("a tenant's generated contextId derives from the messageId that is sent", tenant("m-1", ""), "tenant/m-1", generated),
		sent("a tenant's messageId that names another namespace stays behind its own",
			tenant("other/m-1", "c-1"), "tenant/other/m-1", mapped),
		sent("a tenant's messageId that names its own namespace gets it once more",
			tenant("tenant/m-1", "c-1"), "tenant/tenant/m-1", mapped),
		sent("a tenant's contextId is mapped if it is a UUID of another version",
			tenant("m-1", version4), "tenant/m-1", contextOf("tenant", version4)),
		sent("a tenant's contextId isn't mapped again if it is copied from a status",
			tenant("m-2", generated), "tenant/m-2", generated),
		sent("the owner's ids are sent as they are", owner("m-1", "c-1"), "m-1", "c-1"),
		sent("the owner's generated messageId is the UID", owner("", ""), "uid-1", record.GenerateContextID("books", "uid-1")),
		sent("the owner's ids are sent with slashes and with its own namespace",
			owner("books/m-1", "Batch/9.1"), "books/m-1", "Batch/9.1"),
		sent("the owner's contextId may be a UUID of its own namespace",
			owner("m-1", contextOf("books", "c-1")), "m-1", contextOf("books", "c-1")),
		sent("the owner's messageId may name another namespace if the RemoteAgent isn't shared", alone, "tenant/m-1", "c-1"),
		{name: "the owner's messageId with a tenant's namespace is rejected", world: owner("tenant/m-1", ""), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonRejected, message: "another namespace's prefix"},
	} {
		t.Run(r.name, r.run)
	}
}

func TestTenantSeesTheMessageIDThatIsSent(t *testing.T) {
	d := tenant("m-1", "").bound(v1alpha1.TaskStateWorking).Delegation
	if record.SpecMessageID(d) != "m-1" || d.Status.Delivery.MessageID != "tenant/m-1" {
		t.Errorf("the spec has %s and the status %s, want m-1 and tenant/m-1", record.SpecMessageID(d), d.Status.Delivery.MessageID)
	}
}

// TestGeneratedContextIDNeverChanges protects rebuilt clusters: they look for their old tasks under the contextId that they compute.
func TestGeneratedContextIDNeverChanges(t *testing.T) {
	for id, w := range map[string]*world{
		"e9da86d3-51cf-8a76-9f05-2ce406d94a4f": tenant("m-1", ""),
		"e9da86d3-51cf-8a76-ad8e-a7b97684e905": tenant("m-1", "c-1"),
	} {
		if got := address(w.Delegation, relatedObjects{}, false).ContextID; got != id {
			t.Errorf("the contextId is %s, want %s", got, id)
		}
	}
}

// TestContextOfAnotherNamespaceIsNeverUsed has somebody compute a contextId of namespace other. An agent that parses UUIDs takes all of
// these spellings for that id.
func TestContextOfAnotherNamespaceIsNeverUsed(t *testing.T) {
	id := contextOf("other", "c-1")
	alone := func(messageID, contextID string) *world {
		w := owner(messageID, contextID)
		w.Agent.Shared = false
		return w
	}
	for _, spelling := range []string{
		id, strings.ToUpper(id), strings.ReplaceAll(id, "-", ""), "{" + id + "}", "x" + id + "x", "urn:uuid:" + id,
		"URN:UUID:" + id, " " + id + "\n",
	} {
		for who, user := range map[string]func(string, string) *world{
			"a tenant":                       tenant,
			"the owner":                      owner,
			"the owner of an unshared agent": alone,
		} {
			t.Run(fmt.Sprintf("%s is rejected with %q in the spec", who, spelling), row{
				world: user("m-1", spelling), want: Wait{}, writes: 1,
				phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonRejected, message: "is a version 8 UUID",
			}.run)
			forged := user("m-1", "").deduplicating().journalled(1).at(time.Hour)
			if !forged.Agent.Shared {
				continue // the journal of an unshared agent is trusted
			}
			editAttempt(forged.Delegation, func(a *record.Attempt) { a.Context = &spelling })
			t.Run(fmt.Sprintf("%s causes no call with %q in the journal", who, spelling), row{
				world: forged, want: Wait{}, writes: 1,
				phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonJournalInvalid, message: "belongs to another namespace",
			}.run)
		}
	}
}

// TestTenantContinuesInAMappedContext checks that a reply and a refinement may repeat the spec.contextId of their job.
func TestTenantContinuesInAMappedContext(t *testing.T) {
	mapped := contextOf("tenant", "c-1")
	job := func(state v1alpha1.TaskState) *v1alpha1.Delegation {
		w := tenant("m-1", "c-1")
		w.Delegation.Name, w.Delegation.UID = "job", "uid-job"
		w.journalled(1).task(wire.SendMessage, "t-5a", state, start).Result.Task.ContextID = mapped
		return w.advance().Delegation
	}
	for kind, follow := range map[string]func(*world) *world{
		"a reply": func(w *world) *world {
			w.Related.Job = job(v1alpha1.TaskStateInputRequired)
			return w.readAgain().claimed().verified()
		},
		"a refinement": func(w *world) *world {
			w.Delegation.Spec.Refines = []v1alpha1.DelegationReference{{Name: "job"}}
			w.Related.Refined = []*v1alpha1.Delegation{job(v1alpha1.TaskStateCompleted)}
			return w
		},
	} {
		for given, contextID := range map[string]string{
			"no contextId":                      "",
			"the contextId of the job's spec":   "c-1",
			"the contextId of the job's status": mapped,
		} {
			t.Run(kind+" is sent with "+given, row{
				world: follow(tenant("", contextID)), want: Call{Operation: wire.SendMessage}, check: mints("tenant/uid-1", mapped),
			}.run)
		}
		for given, contextID := range map[string]string{
			"another contextId":                "c-2",
			"a contextId of another namespace": contextOf("other", "c-1"),
		} {
			t.Run(kind+" is rejected with "+given, row{
				world: follow(tenant("", contextID)), want: Wait{}, writes: 1,
				phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonRejected, message: "spec.contextId is",
			}.run)
		}
	}
}

func mints(messageID, contextID string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && (s.Envelope.MessageID != messageID || s.Envelope.ContextID != contextID) {
			t.Errorf("the message is sent as %+v, want id %s in context %s", s.Envelope, messageID, contextID)
		}
	}
}

// TestTenantRivals checks that a namespace can't block the ids of another one by using them first.
func TestTenantRivals(t *testing.T) {
	against := func(w *world, change func(*v1alpha1.Delegation)) *world {
		other := w.Delegation.DeepCopy()
		other.Namespace, other.UID, other.CreationTimestamp.Time = "elsewhere", "uid-0", start.Add(-time.Hour)
		other.Spec.AgentRef, other.Spec.MessageID = v1alpha1.AgentReference{Name: "finance"}, record.MessageID(w.Delegation)
		w.Delegation.CreationTimestamp.Time = start
		if change != nil {
			change(other)
		}
		w.Related.SameMessage = []*v1alpha1.Delegation{other}
		return w
	}
	journals := func(d *v1alpha1.Delegation) { d.Annotations = map[string]string{v1alpha1.JournalAnnotation: "forged"} }
	neighbour := func(d *v1alpha1.Delegation) { d.Namespace, d.Spec = "tenant", tenant("m-1", "").Delegation.Spec }
	for _, r := range []row{
		{name: "a tenant's message is sent even if another namespace uses its ids", world: against(tenant("m-1", "c-1"), nil),
			want: Call{Operation: wire.SendMessage}},
		{
			name:  "a tenant's message is sent even if another namespace forged a journal for its ids",
			world: against(tenant("m-1", "c-1"), journals),
			want:  Call{Operation: wire.SendMessage},
		},
		{name: "the owner's message with its own namespace is sent even if another RemoteAgent at the endpoint uses its ids",
			world: against(owner("books/m-1", "books/c-1"), nil), want: Call{Operation: wire.SendMessage}},
		{
			name:  "a message gives an older one of another namespace a head start",
			world: against(owner("m-1", "c-1"), nil),
			want:  Wait{},
		},
		{
			name:  "a message is sent if another namespace has never sent its id",
			world: against(owner("m-1", "c-1"), nil).at(2 * tieBreakWait),
			want:  Call{Operation: wire.SendMessage},
		},
		{name: "a message is sent if the agent has refused the other namespace's credentials", want: Call{Operation: wire.SendMessage},
			world: against(owner("m-1", "c-1"), func(d *v1alpha1.Delegation) {
				refused := oldWorld().recorded(1, wire.Unauthorized).Delegation
				d.Annotations, d.Status = refused.Annotations, refused.Status
			}).at(2 * tieBreakWait)},
		{name: "the owner's message without a namespace is rejected if another RemoteAgent at the endpoint has sent its ids",
			world: against(owner("m-1", "c-1"), sent),
			want:  Wait{}, writes: 1, phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonMessageIDInUse, message: "uses messageId"},
		{name: "a tenant's messageId is rejected if the same tenant has used it", world: against(tenant("m-1", "c-1"), neighbour),
			want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonMessageIDInUse, message: "uses messageId"},
	} {
		t.Run(r.name, r.run)
	}
}

// TestRivalsOfOtherNamespacesAreNotNamed checks that the status doesn't name the Delegation of another namespace
// that has the messageId.
func TestRivalsOfOtherNamespacesAreNotNamed(t *testing.T) {
	w := oldWorld()
	other := w.Delegation.DeepCopy()
	other.Namespace, other.Name, other.UID, other.Status.Attempts = "secret-space", "secret-name", "uid-0", 1
	w.Related.SameMessage = []*v1alpha1.Delegation{other}
	record, ok := Next(w.state()).(Update)
	if !ok || record.Status.Phase != v1alpha1.PhaseRejected {
		t.Fatalf("the first step is %+v, want an Update to Rejected", record)
	}
	for _, c := range record.Status.Conditions {
		if strings.Contains(c.Message, "secret-") {
			t.Errorf("the condition %s names the other Delegation: %s", c.Type, c.Message)
		}
	}
}

func TestTenantAdopts(t *testing.T) {
	adoptingAs := func(w *world, outcome wire.Outcome, history ...string) *world {
		w.journalled(1).at(timeout + consistencyDelay)
		w.Delegation.Status.Phase, w.Delegation.Status.Attempts = v1alpha1.PhaseUnknown, 1
		w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, TaskID: "t-1", Attempt: 1}
		w.result(wire.GetTask, outcome)
		w.about("t-1")
		if outcome == wire.Accepted {
			w.Result.Task = &wire.Task{ID: "t-1", State: v1alpha1.TaskStateWorking, Message: "the secret", History: history}
		}
		return w
	}
	adopting := func(outcome wire.Outcome, history ...string) *world {
		return adoptingAs(tenant("m-1", "c-1"), outcome, history...)
	}
	alone := adoptingAs(owner("m-1", "c-1"), wire.Accepted)
	alone.Agent.Shared = false
	refused := func(name string, w *world) row {
		return row{
			name:    name,
			world:   w,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUnknown,
			reason:  v1alpha1.ReasonOutcomeUnknown,
			message: "Decide again",
			check:   names("reports no task t-1 that has message " + record.MessageID(w.Delegation)),
		}
	}
	for _, r := range []row{
		{
			name:   "a tenant adopts a task whose history has its message",
			world:  adopting(wire.Accepted, "tenant/m-1"),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		refused("a tenant can't adopt a task with another tenant's message", adopting(wire.Accepted, "other/m-1")),
		refused("a tenant can't adopt a task without a history", adopting(wire.Accepted)),
		refused("the owner of a shared RemoteAgent can't adopt a task without a history",
			adoptingAs(owner("m-1", "c-1"), wire.Accepted)),
		refused("a tenant sees the same message for a missing task as for another tenant's", adopting(wire.Absent)),
		refused("a tenant sees the same message for a task that the agent refuses to show", adopting(wire.Refused)),
		{
			name:   "the owner of a RemoteAgent that isn't shared adopts a task without a history",
			world:  alone,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
	} {
		t.Run(r.name, r.run)
	}
}

// TestTargetsAreAtTheSameAgent checks that a message refines a task only at the RemoteAgent that has the task.
func TestTargetsAreAtTheSameAgent(t *testing.T) {
	for _, c := range []struct {
		name string
		ref  v1alpha1.AgentReference
		want v1alpha1.Phase
	}{
		{"a task at the same RemoteAgent can be refined", v1alpha1.AgentReference{Name: "finance", Namespace: "books"}, ""},
		{
			"a task at a RemoteAgent of the same name in another namespace can't be refined",
			v1alpha1.AgentReference{Name: "finance"}, v1alpha1.PhaseRejected,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := tenant("m-2", "")
			job := w.Delegation.DeepCopy()
			job.Name, job.UID, job.Spec.AgentRef = "job", types.UID("uid-job"), c.ref
			job.Status.TaskID, job.Status.ContextID, job.Status.State = "t-own", "c-own", v1alpha1.TaskStateCompleted
			job.Status.Phase = v1alpha1.PhaseCompleted
			w.Delegation.Spec.Refines = []v1alpha1.DelegationReference{{Name: "job"}}
			w.Related.Refined = []*v1alpha1.Delegation{job}
			if _, status, _ := takeSteps(t, w.state()); status.Phase != c.want {
				t.Errorf("phase %q, want %q", status.Phase, c.want)
			}
		})
	}
}

// forgery is a Delegation by an attacker who may write Delegations in namespace tenant: spec, annotations and finalizers. The attacker
// wants to reach the task of another namespace.
type forgery struct {
	messageID, contextID string
	journal              *record.Attempt
	finalizer            bool
	target               string
	adopt, resend        bool
}

// The tasks at the agent: the tenant's own, and that of another namespace.
const (
	ownTask, otherTask = "t-own", "t-other"
	ownContext         = "c-named-by-agent"
)

func forgeries() []forgery {
	var all []forgery
	journals := []*record.Attempt{
		nil,
		{},
		{Task: otherTask},
		{References: []string{otherTask}},
		{References: []string{ownTask, otherTask}},
		{Task: ownTask},
		{Context: ptr.To(contextOf("other", "c-1"))},
		{Context: ptr.To("c-1")},
		{Context: ptr.To(ownContext)},
	}
	for _, messageID := range []string{"", "m-1", "other/m-1"} {
		for _, contextID := range []string{"", "c-1", contextOf("tenant", "c-1"), contextOf("other", "c-1"), ownContext} {
			for _, journal := range journals {
				for _, target := range []string{"", "continues", "continues nothing", "refines", "refines nothing"} {
					for flags := range 4 {
						// A finalizer without a journal means that the journal was removed.
						all = append(all, forgery{
							messageID, contextID, journal, journal == nil && flags%2 > 0, target, flags%2 > 0, flags/2 > 0,
						})
					}
				}
			}
		}
	}
	return all
}

func (f forgery) world(results int, deduplicates bool) *world {
	w := tenant(f.messageID, f.contextID).at(timeout + consistencyDelay)
	d := w.Delegation
	if f.journal != nil {
		a := *f.journal
		a.Number, a.Holder, a.First, a.Started, a.Deadline = 1, self, start, start, start.Add(timeout)
		a.Endpoint, a.Body = w.Agent.Endpoint, digest
		mustWriteJournal(d, record.Journal{Attempt: &a})
	}
	if f.finalizer {
		d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	}
	own := &v1alpha1.Delegation{}
	own.Namespace, own.Name, own.UID, own.Spec.AgentRef = d.Namespace, "own", "uid-own", d.Spec.AgentRef
	own.Status = v1alpha1.DelegationStatus{
		TaskID:    ownTask,
		ContextID: ownContext,
		State:     v1alpha1.TaskStateInputRequired,
		Phase:     v1alpha1.PhaseInputRequired,
	}
	own.Status.Questions = []v1alpha1.Question{{Number: 1}}
	switch f.target {
	case "continues", "continues nothing":
		d.Spec.Continues = &v1alpha1.QuestionReference{Name: "own"}
		if f.target == "continues" {
			own.Status.Questions[0].Reply = &v1alpha1.Reply{Name: d.Name, UID: d.UID}
			w.Related.Job, w.Related.Replier = own, d
		}
	case "refines":
		own.Status.State, own.Status.Phase = v1alpha1.TaskStateCompleted, v1alpha1.PhaseCompleted
		d.Spec.Refines, w.Related.Refined = []v1alpha1.DelegationReference{{Name: "own"}}, []*v1alpha1.Delegation{own}
	case "refines nothing":
		d.Spec.Refines, w.Related.Refined = []v1alpha1.DelegationReference{{Name: "own"}}, []*v1alpha1.Delegation{nil}
	}
	if f.adopt {
		d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, TaskID: otherTask, Attempt: 1}
	}
	if f.resend {
		d.Spec.OnUnknown = v1alpha1.UnknownResend
	}
	if deduplicates {
		w.deduplicating()
	}
	w.Calls = nil
	switch results {
	case 1:
		w.result(wire.ListTasks, wire.Absent)
	case 2:
		w.task(wire.GetTask, otherTask, v1alpha1.TaskStateInputRequired, start)
		w.about(otherTask).Result.Task.History = []string{"other/m-1", "m-1"}
	}
	return w
}

// TestNothingThatATenantWritesReachesAnother checks each forgery: nothing is sent to a task or context of another
// namespace, none of its ids is looked up, and none of its tasks is bound or canceled.
func TestNothingThatATenantWritesReachesAnother(t *testing.T) {
	cases := 0
	for _, f := range forgeries() {
		for results := range 3 {
			for _, deduplicates := range []bool{false, true} {
				w := f.world(results, deduplicates)
				cases++
				for n := range 6 {
					step := Next(w.state())
					if why := reaches(f, step); why != "" {
						t.Fatalf("%+v, journal %+v, results %d: step %d is %T, which %s: %+v",
							f, f.journal, results, n, step, why, step)
					}
					update, ok := step.(Update)
					if !ok {
						break
					}
					w.Delegation.Status = update.Status
				}
			}
		}
	}
	t.Logf("%d cases", cases)
}

func reachesByCall(f forgery, a Call, own, conversation func(string) bool) string {
	switch {
	case a.Operation == wire.ListTasks && (!own(a.Query.MessageID) || !conversation(a.Query.ContextID)):
		return "looks up an id of another namespace"
	case a.Operation == wire.GetTask && a.TaskID != ownTask && !f.adopt, a.Operation == wire.CancelTask && a.TaskID != ownTask:
		return "polls or cancels a task of another namespace"
	}
	return ""
}

// reaches describes how a step reaches another namespace, or returns "" if it doesn't.
func reaches(f forgery, step Step) string {
	own := func(id string) bool { return strings.HasPrefix(id, "tenant/") }
	conversation := func(id string) bool {
		isTargetContext := id == ownContext && (f.target == "continues" || f.target == "refines")
		return id == "" || strings.HasPrefix(id, contextOf("tenant", "c")[:18]) || isTargetContext
	}
	switch a := step.(type) {
	case Call:
		if a.Operation != wire.SendMessage {
			return reachesByCall(f, a, own, conversation)
		}
		isOtherTask := func(task string) bool { return task != ownTask }
		switch {
		case !own(a.Envelope.MessageID), !conversation(a.Envelope.ContextID):
			return "sends an id of another namespace"
		case a.Envelope.TaskID != "" && isOtherTask(a.Envelope.TaskID), slices.ContainsFunc(a.Envelope.References, isOtherTask):
			return "sends to a task of another namespace, or refers to it"
		}
	case Update:
		if text := fmt.Sprintf("%+v", a.Status); a.Status.TaskID == otherTask || strings.Contains(text, "the secret") {
			return "binds a task of another namespace, or shows its message"
		}
	}
	return ""
}

// The checks of a reply and of a refinement trust the status of their target.
func TestJournalThatIsEditedDuringACallPutsNoCrossNamespaceIDIntoTheStatus(t *testing.T) {
	own, victims := contextOf("tenant", "c-1"), contextOf("victim", "c-1")
	w := tenant("m-1", "c-1").journalled(1).result(wire.SendMessage, wire.Accepted)
	w.Result.DirectMessage, w.Result.Attempt.Context = new("done"), &own
	editAttempt(w.Delegation, func(a *record.Attempt) { a.Context = &victims })
	if _, status, _ := takeSteps(t, w.state()); status.Phase != v1alpha1.PhaseCompleted || status.ContextID != own {
		t.Errorf("the Delegation is %s in context %s, want Completed in %s", status.Phase, status.ContextID, own)
	}
}

func TestMessageIDStaysWithTheDelegationThatHasUsedIt(t *testing.T) {
	refused := func(name string, change func(*v1alpha1.Delegation)) row {
		return resting(name, rival(time.Hour, change), v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse)
	}
	runRows(t,
		refused("a younger Delegation that has completed",
			func(d *v1alpha1.Delegation) { d.Status = jobIn(v1alpha1.TaskStateCompleted).Status }),
		refused("a younger Delegation that has found its task", func(d *v1alpha1.Delegation) { d.Status.TaskID = "t-5a" }),
		refused("a younger Delegation that has begun a retry",
			func(d *v1alpha1.Delegation) { mustWriteJournal(d, record.Journal{Retry: record.Retry{Number: 1}}) }),
		refused("a Delegation of another namespace that had a task before its retry", func(d *v1alpha1.Delegation) {
			d.Namespace = "other"
			mustWriteJournal(d, record.Journal{Retry: record.Retry{Number: 1, EarlierTasks: 1}})
		}),
	)
}

func TestJournalWithCrossNamespaceIDsStopsAllCalls(t *testing.T) {
	// refining has an attempt in doubt that refers to a task, and refines a job with the task t-5a.
	refining := func(task string, change func(target *v1alpha1.Delegation)) *world {
		w, target := owner("m-1", "").journalled(1), jobIn(v1alpha1.TaskStateCompleted)
		target.Spec.AgentRef = w.Delegation.Spec.AgentRef
		change(target)
		w.Delegation.Spec.Refines, w.Related.Refined = []v1alpha1.DelegationReference{{Name: "job"}}, []*v1alpha1.Delegation{target}
		editAttempt(w.Delegation, func(a *record.Attempt) { a.References = []string{task} })
		return w
	}
	keep := func(*v1alpha1.Delegation) {}
	makeReply := func(d *v1alpha1.Delegation) { d.Spec.Continues = &v1alpha1.QuestionReference{Name: "another"} }
	toReply := replyToJob(askingJob()).journalled(1)
	makeReply(toReply.Related.Job)
	unshared := tenant("m-1", "").journalled(1)
	unshared.Agent.Shared = false
	editAttempt(unshared.Delegation, func(a *record.Attempt) { a.Context = new(contextOf("other", "c-1")) })
	stopped := func(name string, w *world) row {
		return resting(name, w, v1alpha1.PhaseSending, v1alpha1.ReasonJournalInvalid, hasTaskID(""))
	}
	runRows(t,
		calling("a refinement of its target's task is looked up", refining("t-5a", keep), wire.ListTasks),
		stopped("a refinement of another task", refining("t-other", keep)),
		stopped("a refinement of another agent's task",
			refining("t-5a", func(d *v1alpha1.Delegation) { d.Spec.AgentRef.Name = "decoy" })),
		stopped("a refinement of a reply", refining("t-5a", makeReply)),
		stopped("a reply to a reply", toReply),
		stopped("another namespace's context at a RemoteAgent that is no longer shared", unshared),
		stopped("another namespace's messageId that a lookup has found",
			owner("other/m-1", "").journalled(1).task(wire.ListTasks, "t-other", v1alpha1.TaskStateWorking, start)),
	)
}
