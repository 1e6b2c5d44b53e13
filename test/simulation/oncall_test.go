// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file is the on-call user, who ends each schedule by running the commands that describe suggests.

const (
	// endsWithin is how long all work may take to end when the faults have stopped and a user is on call.
	// The time in which a task works doesn't count, because thirty slow tasks may have to run one after the other.
	endsWithin = 20 * time.Minute
	// longestShift ends a schedule whose tasks never stop working.
	longestShift = 4 * time.Hour
	// schedulesRunFor is how long the on-call user lets the schedules run.
	schedulesRunFor = 8 * time.Minute
	// roundInterval is how often the on-call user looks at all Delegations.
	roundInterval = 10 * time.Second
	// patience is how long the on-call user waits before a second command for one object.
	patience = 2 * time.Minute
	// cleanUpTime is longer than any TTL, and than the polls that follow the end of a task.
	cleanUpTime = 90 * time.Second
)

// beOnCall waits for the last fault. Then it follows the advice of every Delegation that needs a user, until all have
// ended or endsWithin has passed.
func (w *world) beOnCall() {
	faults := w.readFaults()
	time.Sleep(max(time.Until(faults.calm), time.Until(faults.storeDownUntil)))
	w.log("user", "is on call")

	began := time.Now()
	helped := map[string]time.Time{}
	var idle time.Duration
	calm := faults.calm

	for idle < endsWithin && time.Since(began) < longestShift {
		// A fault may wait for a message that is only sent during the shift. The time then counts from that fault.
		if latest := w.readFaults().calm; latest.After(calm) {
			calm = latest
			idle = 0
		}
		if !w.hasWorkingTask() && !time.Now().Before(calm) {
			idle += roundInterval
		}

		runningSchedules := w.listRunningSchedules()
		if time.Since(began) >= schedulesRunFor {
			for _, v := range runningSchedules {
				w.setSuspend("delegationschedule", v.key.namespace, v.key.name, true)
			}
		}

		unfinished := w.listUnfinished()
		if len(unfinished) == 0 && len(runningSchedules) == 0 {
			// The deletion after a TTL may take minutes, if the agent doesn't cancel a duplicate task.
			time.Sleep(cleanUpTime)
			if len(w.listUnfinished()) == 0 {
				return
			}
		}

		for _, v := range unfinished {
			w.help(v.key, helped)
		}
		time.Sleep(roundInterval)
	}
}

// help runs the command that a Delegation suggests, if any. helped has the time of the last command in each situation.
func (w *world) help(key objectKey, helped map[string]time.Time) {
	d := w.get(key.namespace, key.name) // an earlier command of this round may have changed it
	situation := fmt.Sprint(d.UID, d.Status.Attempts, w.findAdvice(d))
	lastHelped, isRepeated := helped[situation]

	command := w.chooseCommand(d, isRepeated)
	if command == "" || time.Since(lastHelped) <= patience {
		return
	}

	helped[situation] = time.Now()
	if isReplyCommand(command) && state.WindowNote(d, time.Now()) != "" && state.IsPastNotAfter(d, time.Now()) {
		// This is the remedy that a refused reply names.
		w.run(`kubectl patch delegation -n %s %s -p '{"spec":{"notAfter":"2100-01-01T00:00:00Z"}}'`, d.Namespace, d.Name)
	}
	if isReplyCommand(command) && w.asksWithForm(d) {
		w.replyWithAnyOf(d, d.Status.LatestQuestion(), "approve", "reject")
		return
	}
	w.run("%s", command)
}

// listUnfinished includes the failed jobs whose work may be done, since a user decides what becomes of them.
func (w *world) listUnfinished() []*version {
	all, _ := w.api.list(objectKey{resource: delegations}, "")
	return slices.DeleteFunc(all, func(v *version) bool { return hasEnded(v.delegation) && !needsDecision(v.delegation) })
}

// needsDecision reports whether a user has to find out if a failed job has done its work. A rejection is a decision already.
func needsDecision(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonExpectationNotMet || hasFailedAfterWork(d)
}

func (w *world) listRunningSchedules() []*version {
	all, _ := w.api.list(objectKey{resource: schedules}, "")
	return slices.DeleteFunc(all, isSuspended)
}

func (w *world) hasWorkingTask() bool {
	now := time.Now()
	isWorking := func(t *task) bool { return t.isOpenAt(now) && t.stepAt(now).state == working }

	return slices.ContainsFunc(w.listAgents(), func(a *agent) bool { return len(a.listTasks(isWorking)) > 0 })
}

// suggestedStep returns the step that describe shows for a Delegation.
func (w *world) suggestedStep(d *v1alpha1.Delegation) state.Step {
	return screen.NextStep(state.Prompt{}, d, w.listDelegations(d.Namespace))
}

// action matches the suggested commands that change something, and captures the name of their object.
var action = regexp.MustCompile(`^kubectl (?:delegation (?:cancel|reply|resolve|retry)|patch delegation) -n \S+ (\S+)`)

// findAdvice returns the commands that a user can try for a Delegation that waits for a user, or for a context that may
// never become free. These are the alternatives that describe offers, and then, for a cause that the simulated user
// can't fix, the command that Troubleshooting gives to end a job. Nobody should have to delete a Delegation to end it.
func (w *world) findAdvice(d *v1alpha1.Delegation) []string {
	reason := d.Status.Reason()
	class := reason.Class()
	waitsForUser := class == v1alpha1.ClassPaused || class == v1alpha1.ClassNeedsAttention
	if !waitsForUser && reason != v1alpha1.ReasonWaitingForContext {
		return nil
	}

	if reason == v1alpha1.ReasonSuspended && !d.Spec.Suspend { // the user also owns the agent
		agent := d.AgentKey()
		return []string{fmt.Sprintf(`kubectl patch remoteagent -n %s %s -p '{"spec":{"suspend":false}}'`, agent.Namespace, agent.Name)}
	}

	commands := w.suggestedActions(d)
	if class != v1alpha1.ClassNeedsAttention {
		return commands
	}
	if state.MayBeAtAgent(d) {
		return append(commands, state.Prompt{}.Command("resolve", d)+" --abandon")
	}
	return append(commands, state.Prompt{}.Command("cancel", d))
}

// suggestedActions returns the alternatives of the suggested command, if it changes this Delegation or retries another.
// Another unfinished Delegation gets its own turn.
func (w *world) suggestedActions(d *v1alpha1.Delegation) []string {
	command := w.suggestedStep(d).Command
	match := action.FindStringSubmatch(command)
	if match == nil {
		return nil
	}

	if target := match[1]; target != d.Name && !isRetry(command) {
		return nil
	}
	return expandChoices(command)
}

func isRetry(command string) bool { return strings.HasPrefix(command, "kubectl delegation retry") }

func isReplyCommand(command string) bool {
	return strings.HasPrefix(command, "kubectl delegation reply")
}

// expandChoices turns "resolve x (--done | --abandon)" into one command for each choice.
func expandChoices(command string) []string {
	start, choices, _ := strings.Cut(command, "(")

	var commands []string
	for choice := range strings.SplitSeq(strings.TrimSuffix(choices, ")"), " | ") {
		commands = append(commands, start+choice)
	}
	return commands
}

// chooseCommand returns the first suggested command that a careful user would run, or empty if there is none. Such a
// user asks the agent's owner before resolving a message, and gives up if a resolution or a retry hasn't helped.
func (w *world) chooseCommand(d *v1alpha1.Delegation, isRepeated bool) string {
	if needsDecision(d) {
		return w.chooseDecision(d, isRepeated)
	}

	facts := w.askAgentOwner(d)
	for _, command := range w.findAdvice(d) {
		if !isSensible(command, facts, isRepeated) {
			continue
		}

		if isReplyCommand(command) {
			return command + " '" + replyTo(d.Status.Question) + "'"
		}
		return strings.Replace(command, "TASK", facts.taskID, 1)
	}
	return ""
}

// chooseDecision returns one of the two ways on: the user runs the job again, or marks it as done.
func (w *world) chooseDecision(d *v1alpha1.Delegation, isRepeated bool) string {
	if isRepeated || w.newDice("unmet", d.Namespace, d.Name).chance(50) {
		return state.Prompt{}.Command("resolve", d) + " --done"
	}
	return state.Prompt{}.Command("retry", d) + " --force"
}

// messageFacts are what an agent's owner knows about a message.
type messageFacts struct {
	// taskID is the latest task that has the message; empty if there is none.
	taskID string
	// isDone is true if that task has completed, or has accepted the message as a reply.
	isDone bool
}

func (w *world) askAgentOwner(d *v1alpha1.Delegation) messageFacts {
	hasMessage := func(t *task) bool { return t.hasMessage(d.Status.Delivery.MessageID) }
	isReply := d.Spec.Continues != nil

	var facts messageFacts
	for _, a := range w.listAgents() {
		for _, t := range a.listTasks(hasMessage) {
			facts.taskID = t.id
			facts.isDone = isReply || t.stepAt(time.Now()).state == completed
		}
	}
	return facts
}

func isSensible(command string, facts messageFacts, isRepeated bool) bool {
	switch {
	case strings.HasSuffix(command, "--adopt TASK"):
		return !isRepeated && facts.taskID != ""
	case strings.HasSuffix(command, "--resend"):
		return !isRepeated && facts.taskID == ""
	case strings.HasSuffix(command, "--done"):
		return facts.isDone
	case isRetry(command):
		return !isRepeated
	default:
		return true
	}
}

// followAdvice runs the command that a Delegation suggests, as the on-call user would.
func (w *world) followAdvice(namespace, name string) {
	d := w.get(namespace, name)
	command := w.chooseCommand(d, false)

	w.expect(command != "", "%s is %s, and suggests no command", name, describe(d))
	if command != "" {
		w.run("%s", command)
	}
}
