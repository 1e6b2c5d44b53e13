// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Envelope is what a message carries apart from its content.
type Envelope struct {
	MessageID string
	ContextID string
	// TaskID is the task that the message continues; empty for a new one.
	TaskID string
	// References are the tasks that the message refines.
	References []string
	// Encoding is the version of the message's encoding. After a rollback it may be above LatestEncoding.
	Encoding int32
}

// Address returns the envelope of a Delegation's message. The first attempt of each retry fixes it. Before that, it
// comes from the spec, from the Delegations that the message continues or refines, and from ids that are made of the
// object's UID: if two replicas make an id concurrently, it is the same one.
func Address(d *v1alpha1.Delegation, related Related, agentNamesContexts bool) Envelope {
	c, _ := newDecision(State{Delegation: d, Related: related, Agent: Agent{NamesContexts: agentNamesContexts}})
	return c.envelope
}

func address(d *v1alpha1.Delegation, journal Journal, related Related, agentNamesContexts bool) Envelope {
	e := Envelope{MessageID: journal.Retry.messageID(d), ContextID: d.Spec.ContextID, Encoding: LatestEncoding}
	if attempt := journal.Attempt; attempt != nil {
		e.TaskID, e.References, e.Encoding = attempt.Task, attempt.References, max(attempt.Encoding, 1)
		if attempt.Context != nil {
			e.ContextID = *attempt.Context
		}
		return e
	}
	switch {
	case d.Spec.Continues != nil:
		if job := related.Job; job != nil {
			e.TaskID, e.ContextID = job.Status.TaskID, cmp.Or(e.ContextID, job.Status.ContextID)
		}
	case len(d.Spec.Refines) > 0:
		for i, target := range related.Refined {
			if target == nil {
				continue
			}
			e.References = append(e.References, target.Status.TaskID)
			if i == 0 {
				e.ContextID = cmp.Or(e.ContextID, target.Status.ContextID)
			}
		}
	case e.ContextID == "" && !agentNamesContexts:
		e.ContextID = makeContextID(d, e.MessageID)
	}
	return e
}

// Namespaces that share a RemoteAgent are one caller to the agent. The form of their ids keeps them apart: an id that
// one of them sends or looks up begins with its name.

// MessageID returns the spec.messageId that d has, or will have with its first attempt.
func MessageID(d *v1alpha1.Delegation) string {
	switch {
	case d.Spec.MessageID != "":
		return d.Spec.MessageID
	case d.UsesForeignAgent():
		return d.Namespace + "/" + string(d.UID)
	}
	return string(d.UID)
}

// retryInfix stands between a job's messageId and the number of its earlier tasks.
const retryInfix = "-retry-"

// SentMessageID returns the id under which the message of d's latest retry is sent.
func SentMessageID(d *v1alpha1.Delegation) string { return readRetry(d).messageID(d) }

// messageID depends only on the number of earlier tasks, so a cluster that is rebuilt from Git arrives at the same ids.
func (r Retry) messageID(d *v1alpha1.Delegation) string {
	if r.EarlierTasks == 0 {
		return MessageID(d)
	}
	return MessageID(d) + retryInfix + strconv.Itoa(int(r.EarlierTasks))
}

// SplitMessageID splits an id as it was sent into the job's messageId and the number of its earlier tasks.
func SplitMessageID(sent string) (messageID string, earlierTasks int32) {
	i := strings.LastIndex(sent, retryInfix)
	if i < 0 {
		return sent, 0
	}
	n, err := strconv.ParseUint(sent[i+len(retryInfix):], 10, 31)
	if err != nil {
		return sent, 0
	}
	return sent[:i], int32(n)
}

// makeContextID returns the id of the context that a message begins. It keeps the namespace in front, as mayUseID
// demands. The agent may be shared later, so this doesn't depend on the agent.
func makeContextID(d *v1alpha1.Delegation, messageID string) string {
	if rest, ok := strings.CutPrefix(messageID, d.Namespace+"/"); ok {
		return d.Namespace + "/c-" + rest
	}
	return "c-" + messageID
}

// ParseContextID returns the messageId that the operator made a contextId of; false for one of another form.
func ParseContextID(contextID string) (messageID string, ok bool) {
	namespace, rest, isShared := strings.Cut(contextID, "/c-")
	if isShared && !strings.Contains(namespace, "/") {
		return namespace + "/" + rest, true
	}
	return strings.CutPrefix(contextID, "c-")
}

// mayUseID reports whether d's namespace may use an id at an agent that it shares. In the RemoteAgent's own namespace
// these are all ids that don't begin with the name of another one.
func mayUseID(d *v1alpha1.Delegation, id string) bool {
	namespace, _, isNamed := strings.Cut(id, "/")
	if d.UsesForeignAgent() {
		return id == "" || (isNamed && namespace == d.Namespace)
	}
	return !isNamed || namespace == d.Namespace || len(validation.IsDNS1123Label(namespace)) > 0
}

// isShared reports whether Delegations of several namespaces use the agent.
func (c *decision) isShared() bool { return c.Agent.IsShared || c.Delegation.UsesForeignAgent() }

// checkIDs returns why the message, or its journal, may reach beyond the namespace. Users can write the
// annotations of their Delegations, so the journal isn't trusted here.
func (c *decision) checkIDs() *Problem {
	switch {
	case c.namesForeignTask():
		return c.explain(textJournalForged, "task", c.envelope.TaskID)
	case !c.isShared():
		return nil
	case c.attempt != nil && (c.hasOtherAgent(c.Related.Job) || slices.ContainsFunc(c.Related.Refined, c.hasOtherAgent)):
		return c.explain(textJournalForged, "task", c.envelope.TaskID)
	case !mayUseID(c.Delegation, c.envelope.MessageID):
		return c.explainID(textMessageIDNotNamespaced, textMessageIDOfOthers, c.envelope.MessageID)
	case !mayUseID(c.Delegation, c.envelope.ContextID) && !c.usesTargetContext():
		return c.explainID(textContextIDNotNamespaced, textContextIDOfOthers, c.envelope.ContextID)
	case c.attempt != nil && !c.namesTargetTasks():
		return c.explain(textJournalUnconfirmed)
	}
	return nil
}

// hasOtherAgent reports whether a target is at another agent. A tenant's own agent can give its task any ids.
func (c *decision) hasOtherAgent(target *v1alpha1.Delegation) bool {
	return target != nil && target.AgentKey() != c.Delegation.AgentKey()
}

// explainID tells a tenant of an agent how its ids have to begin, and the agent's own namespace how they must not.
func (c *decision) explainID(tenant, owner text, id string) *Problem {
	if c.Delegation.UsesForeignAgent() {
		return c.explain(tenant, "id", id, "suggestion", c.Delegation.Namespace+"/"+id[strings.LastIndex(id, "/")+1:])
	}
	return c.explain(owner, "id", id)
}

// usesTargetContext reports whether the message's context is that of the Delegation that it continues or refines.
// Before the first attempt checkTargets compares them.
func (c *decision) usesTargetContext() bool {
	target := c.Related.Job
	if len(c.spec.Refines) > 0 && len(c.Related.Refined) > 0 {
		target = c.Related.Refined[0]
	}
	if c.attempt == nil {
		return c.spec.Continues != nil || len(c.spec.Refines) > 0
	}
	return target != nil && target.Status.ContextID == c.envelope.ContextID
}

// namesForeignTask reports whether the journal names a task that spec.continues doesn't lead to. The operator never
// writes such a journal. It would let somebody reply to a question who may write Delegations but not replies.
func (c *decision) namesForeignTask() bool {
	job := c.Related.Job
	if c.attempt == nil || c.envelope.TaskID == "" {
		return false
	}
	return c.spec.Continues == nil || (job != nil && (job.Spec.Continues != nil || !hasTask(job, c.envelope.TaskID)))
}

// namesTargetTasks reports whether the tasks in the journal are those of the Delegations that the spec names.
func (c *decision) namesTargetTasks() bool {
	isTaskOf := func(task string, target *v1alpha1.Delegation) bool { return target != nil && hasTask(target, task) }
	return (c.envelope.TaskID == "" || isTaskOf(c.envelope.TaskID, c.Related.Job)) &&
		(len(c.envelope.References) == 0 || slices.EqualFunc(c.envelope.References, c.Related.Refined, isTaskOf))
}
