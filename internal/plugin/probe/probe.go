// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package probe finds out what an agent does with a message that it gets twice. The result is evidence, not a promise
// by the agent's owner.
package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// patience repeats lookups and cancellations. Some agents list a task late, or can't cancel it while it starts.
var patience = wait.Backoff{Steps: 5, Duration: time.Second}

// Agent is the agent to probe.
type Agent struct {
	// Timeout bounds each call. Connect sets the other fields.
	Timeout        time.Duration
	Client         *agent.Client
	Endpoint       v1alpha1.AgentInterface
	HasCredentials bool
	// Retention is what the agent's card promises; 0 if it promises none.
	Retention time.Duration
}

// Connect builds a client as the operator does, but with the user's permissions.
func (a *Agent) Connect(ctx context.Context, c client.Client, ra *v1alpha1.RemoteAgent) error {
	creds, err := (&auth.Keeper{Live: c, Cluster: c, Clock: clock.RealClock{}}).For(ctx, ra)
	if err == nil {
		err = creds.Check(ctx)
	}
	if err != nil {
		return fmt.Errorf("credentials of RemoteAgent %s: %w", ra.Name, err)
	}
	a.HasCredentials = creds.Authorize != nil || ra.Spec.TLS != nil && ra.Spec.TLS.ClientCertSecretRef != nil
	network := agent.Network{TLS: creds.TLS}
	if a.Endpoint, err = a.findEndpoint(ctx, network, ra); err != nil {
		return err
	}
	a.Client, err = agent.New(agent.Config{
		Network: network, Interface: a.Endpoint, Authorize: creds.Authorize, Renew: creds.Renew,
		Deduplicates: true, // sends the idempotency key, for a proxy in front of the agent
	})
	return err
}

// findEndpoint returns where the operator would send the credentials. If the card must be signed, that is the endpoint
// which the operator verified: a card read here could be forged.
func (a *Agent) findEndpoint(
	ctx context.Context, network agent.Network, ra *v1alpha1.RemoteAgent,
) (none v1alpha1.AgentInterface, _ error) {
	switch {
	case len(ra.Spec.Interfaces) > 0:
		return ra.Spec.Interfaces[0], nil
	case ra.Spec.Verification == nil:
		ctx, cancel := context.WithTimeout(ctx, a.Timeout)
		defer cancel()
		card, err := agent.FetchCard(ctx, network, ra, nil)
		if err != nil {
			return none, fmt.Errorf("spec.cardURL of RemoteAgent %s, as seen from this machine: %w", ra.Name, err)
		}
		a.Retention = card.Retention
		return agent.SelectInterface(card, ra)
	case ra.Status.Endpoint == nil, ra.Status.ObservedGeneration != ra.Generation,
		!meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReady):
		return none, fmt.Errorf("spec.verification: the operator hasn't verified a card for this spec; "+
			"run kubectl wait --for=condition=Ready -n %s remoteagent/%s", ra.Namespace, ra.Name)
	}
	if d := ra.Status.Deduplication; d != nil && d.Source == v1alpha1.DeduplicationAgentCard && d.Retention != nil {
		a.Retention = d.Retention.Duration
	}
	return *ra.Status.Endpoint, nil
}

// NewID returns an id that the agent's owner can recognize as a probe's.
func NewID() string { return "probe-" + uuid.NewString() }

// Run sends a message twice and returns the evidence, even if it fails. If the agent refuses the message, Run tries
// another one without a contextId.
func (a *Agent) Run(ctx context.Context, messageID, contextID string) (Evidence, error) {
	e := Evidence{MessageID: messageID, ContextID: contextID, Lists: agent.CanListTasks(a.Endpoint)}
	send := func(ctx context.Context) outbox.Exchange { return a.Client.SendProbe(ctx, e.MessageID, e.ContextID) }
	if e.First = a.call(ctx, send); e.First.Outcome == outbox.Refused {
		e.ContextRefused, e.MessageID, e.ContextID = new(e.First), NewID(), ""
		e.First = a.call(ctx, send)
	}
	switch e.First.Outcome {
	case outbox.NotSent, outbox.WrongEndpoint, outbox.Refused, outbox.Unauthorized:
		return e, errors.New("the agent did not take the message: " + reason(e.First))
	}
	e.Second = a.call(ctx, send)
	query, task := outbox.Query{MessageID: e.MessageID, ContextID: e.ContextID}, cmp.Or(e.First.Task, e.Second.Task)
	if task != nil {
		query.ContextID = cmp.Or(task.ContextID, e.ContextID) // the agent may have chosen its own
		e.Look = a.call(ctx, func(ctx context.Context) outbox.Exchange { return a.Client.GetTask(ctx, task.ID) })
	}
	if e.Lists && (task != nil || query.ContextID != "") {
		_ = wait.ExponentialBackoffWithContext(ctx, patience, func(ctx context.Context) (bool, error) {
			e.Found = a.call(ctx, func(ctx context.Context) outbox.Exchange { return a.Client.FindTask(ctx, query) })
			return e.Found.Outcome != outbox.Absent, nil
		})
	}
	return e, ctx.Err()
}

func (a *Agent) call(ctx context.Context, f func(context.Context) outbox.Exchange) outbox.Exchange {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	return f(ctx)
}

// Cancel cancels a task of the probe and describes the outcome. It also works after an interrupt.
func (a *Agent) Cancel(ctx context.Context, id string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.Timeout)
	defer cancel()
	var ex outbox.Exchange
	hasEnded := func() bool { return ex.Task != nil && ex.Task.State.Terminal() }
	_ = wait.ExponentialBackoffWithContext(ctx, patience, func(ctx context.Context) (bool, error) {
		ex = a.Client.CancelTask(ctx, id)
		return hasEnded() || ex.Outcome == outbox.Absent || ex.Outcome == outbox.Refused, nil
	})
	switch {
	case hasEnded():
		return "ended as " + string(ex.Task.State)
	case ex.Outcome == outbox.Absent:
		return "the agent no longer has it"
	case ex.Outcome == outbox.Accepted:
		return "the agent is canceling it"
	}
	return "the agent didn't cancel it (" + reason(ex) + "): ask its owner"
}

// Evidence has the agent's responses.
type Evidence struct {
	// MessageID and ContextID were sent. ContextID is empty if the agent refused it.
	MessageID, ContextID string
	// ContextRefused is the agent's refusal of a message with a contextId, which had another messageId.
	ContextRefused *outbox.Exchange
	// First and Second are the responses to the two copies.
	First, Second outbox.Exchange
	// Look is the response to GetTask, and Found the result of the lookup; zero if the call wasn't made.
	Look, Found outbox.Exchange
	// Lists says that the protocol has a listing of tasks at all.
	Lists bool
}

// Answer is yes, no, or nothing certain.
type Answer string

// The answers.
const (
	Yes  Answer = "yes"
	No   Answer = "no"
	Open Answer = "open"
)

// Verdict is one answer and why.
type Verdict struct {
	Answer Answer
	Why    string
}

// Report has the findings of a probe.
type Report struct {
	// Deduplicates: a message that comes twice is one task.
	Deduplicates Verdict
	// History: the task shows the messageId.
	History Verdict
	// Context: the agent takes the contextId that it is given.
	Context Verdict
	// Lookup: the message is found in the agent's list of tasks.
	Lookup Verdict
}

// Judge says what the evidence means.
func Judge(e Evidence) Report {
	return Report{Deduplicates: judgeDeduplication(e), History: judgeHistory(e), Context: judgeContext(e),
		Lookup: judgeLookup(e)}
}

func judgeDeduplication(e Evidence) Verdict {
	one, two := e.First.Task, e.Second.Task
	switch {
	case one != nil && two != nil && one.ID != two.ID:
		return Verdict{No, "the second copy made another task"}
	case len(e.Found.Others) > 0:
		return Verdict{No, "the agent lists several tasks that have the message"}
	case countInHistory(e.Look, e.MessageID) > 1:
		return Verdict{No, "the one task has the message twice in its history"}
	case one != nil && two != nil && countInHistory(e.Look, e.MessageID) == 0:
		return Verdict{Open,
			"both copies returned the same task, and it shows no messageId: the second may have become part of it"}
	case one != nil && two != nil:
		return Verdict{Yes, "both copies returned the same task, one after the other; " +
			"concurrent copies were not tried"}
	case e.First.Reply != nil || e.Second.Reply != nil:
		return Verdict{Open, "the agent responds without a task, so there are no task ids to compare"}
	case one == nil && two != nil:
		return Verdict{Open, "there was no usable response to the first copy: " + reason(e.First)}
	}
	return Verdict{Open, "the second copy returned no task: " + reason(e.Second)}
}

// countInHistory is how often the task shows the message.
func countInHistory(look outbox.Exchange, messageID string) int {
	n := 0
	if look.Task != nil {
		for _, id := range look.Task.History {
			if id == messageID {
				n++
			}
		}
	}
	return n
}

func judgeHistory(e Evidence) Verdict {
	switch {
	case e.Look.Task == nil:
		return Verdict{Open, "there was no task to read"}
	case countInHistory(e.Look, e.MessageID) > 0:
		return Verdict{Yes, "the task's history has the messageId"}
	case len(e.Look.Task.History) == 0:
		return Verdict{No, "the task shows no history"}
	}
	return Verdict{No, "the task's history has other messageIds only"}
}

func judgeContext(e Evidence) Verdict {
	task := cmp.Or(e.First.Task, e.Second.Task)
	switch {
	case e.ContextRefused != nil && task != nil:
		return Verdict{No,
			"a message with a contextId was refused (" + reason(*e.ContextRefused) + "), and one without was taken"}
	case task == nil || task.ContextID == "":
		return Verdict{Open, "no task shows a contextId"}
	case task.ContextID == e.ContextID:
		return Verdict{Yes, "the task has the contextId that was sent"}
	}
	return Verdict{No, "the task has another contextId than the one that was sent"}
}

func judgeLookup(e Evidence) Verdict {
	switch {
	case !e.Lists:
		return Verdict{No, "the protocol of the endpoint has no ListTasks"}
	case e.Found.Outcome == outbox.Accepted:
		return Verdict{Yes, "ListTasks shows the message"}
	case e.Found.Outcome == outbox.Refused:
		return Verdict{No, "the agent lists no tasks to this caller: " + reason(e.Found)}
	case e.Found.Outcome == outbox.Absent:
		return Verdict{Open, "ListTasks did not show the message in time: " + reason(e.Found)}
	case e.Found.Outcome == "":
		return Verdict{Open, "there was no task to look for"}
	}
	return Verdict{Open, "the tasks could not be listed: " + reason(e.Found)}
}

func reason(ex outbox.Exchange) string {
	if ex.Detail == "" {
		return ex.Reason
	}
	return ex.Reason + ", " + agent.CleanLine(ex.Detail)
}

// Tasks returns the ids of all known tasks that the probe created.
func (e Evidence) Tasks() []string {
	ids := sets.New[string]()
	for _, ex := range []outbox.Exchange{e.First, e.Second, e.Found} {
		ids.Insert(ex.Others...).Insert(ptr.Deref(ex.Task, outbox.Task{}).ID)
	}
	return sets.List(ids.Delete(""))
}

// Contract returns the fields of spec.contract that the report decides, with notes for the reviewer.
func (r Report) Contract(current v1alpha1.Contract, retention string) (contract map[string]any, notes []string) {
	contract = map[string]any{}
	switch r.Deduplicates.Answer {
	case Yes:
		contract["deduplication"] = map[string]any{"mode": string(v1alpha1.DeduplicationMessageID), "retention": retention}
		notes = append(notes, "deduplication: seen in one trial. How long the agent remembers a messageId can't be tried "+
			"out: ask its owner for the retention.")
	case No:
		contract["deduplication"] = map[string]any{"mode": string(v1alpha1.DeduplicationNone)}
	}
	switch {
	case r.Lookup.Answer == No:
		contract["taskLookup"] = map[string]any{"mode": string(v1alpha1.LookupNone)}
	case r.Lookup.Answer == Yes && current.TaskLookup.Mode != v1alpha1.LookupAuthoritative:
		contract["taskLookup"] = map[string]any{"mode": string(v1alpha1.LookupBestEffort)}
		notes = append(notes,
			"taskLookup: Authoritative is the owner's promise that what is not listed was never accepted; no trial shows that.")
	}
	switch r.Context.Answer {
	case Yes:
		contract["contextId"] = string(v1alpha1.ContextIDClient)
	case No:
		contract["contextId"] = string(v1alpha1.ContextIDServer)
	}
	return contract, notes
}

// Lines are the report for people.
func (r Report) Lines() [][]string {
	return [][]string{
		{"deduplicates by messageId", string(r.Deduplicates.Answer), r.Deduplicates.Why},
		{"keeps the history", string(r.History.Answer), r.History.Why},
		{"takes the client's contextId", string(r.Context.Answer), r.Context.Why},
		{"lists the message", string(r.Lookup.Answer), r.Lookup.Why},
	}
}
