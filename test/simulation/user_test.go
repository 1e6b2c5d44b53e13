// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/cli"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file has what users do. They apply manifests, run kubectl, and run the real plugin.

// terminal is the connection of one command to the API server.
type terminal struct {
	w  *world
	by caller
}

// pause gives each request of a user an instant of its own. A command for many objects takes noticeable time.
func (t terminal) pause() {
	time.Sleep(t.w.newDice(t.by.command).between(50*time.Millisecond, 200*time.Millisecond))
}

func (t terminal) RoundTrip(r *http.Request) (*http.Response, error) {
	t.pause()
	return t.w.api.serve(t.by, parseRequest(r), func() time.Duration { return time.Millisecond }), nil
}

func (t terminal) write(method string, key objectKey, body []byte) error {
	t.pause()
	_, err := t.w.api.do(t.by, method, key, false, body)
	return err
}

// create applies a manifest.
func (w *world) create(resource, namespace, name string, labels map[string]string, spec any) {
	manifest := map[string]any{"metadata": map[string]any{"name": name, "labels": labels}, "spec": spec}
	t := terminal{w, caller{name: "user", command: "kubectl create " + name}}
	must(t.write(http.MethodPost, objectKey{resource, namespace, name}, mustGet(json.Marshal(manifest))))
}

// newJob returns the spec of a job for an agent.
func (a *agent) newJob(s script) v1alpha1.JobSpec {
	return v1alpha1.JobSpec{
		AgentRef: v1alpha1.AgentReference{Namespace: a.key.namespace, Name: a.key.name},
		Message:  v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: new(string(mustGet(json.Marshal(s))))}}},
	}
}

// option changes the spec of a new job.
type option func(*v1alpha1.DelegationSpec)

func withMessageID(id string) option { return func(s *v1alpha1.DelegationSpec) { s.MessageID = id } }

func inContext(id string) option { return func(s *v1alpha1.DelegationSpec) { s.ContextID = id } }

func withRetries(limit int32) option {
	return func(s *v1alpha1.DelegationSpec) { s.Retry = &v1alpha1.RetryPolicy{Limit: limit} }
}

func withActiveDeadline(seconds int64) option {
	return func(s *v1alpha1.DelegationSpec) { s.ActiveDeadlineSeconds = &seconds }
}

func withInputTimeout(timeout time.Duration) option {
	return func(s *v1alpha1.DelegationSpec) { s.InputTimeout.Duration = timeout }
}

func withTTL(seconds int32) option {
	return func(s *v1alpha1.DelegationSpec) { s.TTLSecondsAfterFinished = &seconds }
}

func withResultsTimeToLive(seconds int32) option {
	return func(s *v1alpha1.DelegationSpec) { s.Output.TTLSecondsAfterFinished = &seconds }
}

func refining(name string) option {
	return func(s *v1alpha1.DelegationSpec) { s.Refines = []v1alpha1.DelegationReference{{Name: name}} }
}

func withResultOf(name string) option {
	return func(s *v1alpha1.DelegationSpec) {
		from := &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: name}}
		s.Message.Parts = append(s.Message.Parts, v1alpha1.Part{ValueFrom: from})
	}
}

func inBucket(s *v1alpha1.DelegationSpec) { s.Output.Store = v1alpha1.OutputBucket }

func suspended(s *v1alpha1.DelegationSpec) { s.Suspend = true }

// submit creates a job with the name of its script. The label batch has that name up to its last hyphen.
func (a *agent) submit(namespace string, s script, options ...option) {
	spec := v1alpha1.DelegationSpec{JobSpec: a.newJob(s)}
	for _, change := range options {
		change(&spec)
	}
	labels := map[string]string{}
	if i := strings.LastIndex(s.Name, "-"); i > 0 {
		labels["batch"] = s.Name[:i]
	}
	a.w.create(delegations, namespace, s.Name, labels, spec)
}

// schedule creates a DelegationSchedule with the name of its script, which is due every two minutes.
func (a *agent) schedule(namespace string, s script, policy v1alpha1.ConcurrencyPolicy) {
	a.w.create(schedules, namespace, s.Name, nil, v1alpha1.DelegationScheduleSpec{
		Schedule: "*/2 * * * *", ConcurrencyPolicy: policy, Template: v1alpha1.DelegationTemplate{Spec: a.newJob(s)},
	})
}

// words matches the arguments of a command line, which may be in single quotes.
var words = regexp.MustCompile(`'[^']*'|\S+`)

// run runs a command line of the plugin, kubectl patch, kubectl delete, or kubectl annotate with a removal.
func (w *world) run(format string, values ...any) {
	line := fmt.Sprintf(format, values...)
	args := words.FindAllString(line, -1)[1:]
	for i := range args {
		args[i] = strings.Trim(args[i], "'")
	}
	w.log("user", "$ %s", line)
	t := terminal{w, caller{name: "user", command: line}}
	var failure string
	if args[0] == "delegation" {
		failure = t.runPlugin(args[1:])
	} else if err := t.runKubectl(args); err != nil {
		failure = err.Error()
	}
	if failure != "" {
		w.log("user", "the command fails: %s", failure)
	}
}

// runPlugin returns the plugin's error message; empty if it has succeeded.
func (t terminal) runPlugin(args []string) string {
	flags := genericclioptions.NewConfigFlags(false).WithWrapConfigFn(func(*rest.Config) *rest.Config { return newRESTConfig(t) })
	streams, _, _, stderr := genericiooptions.NewTestIOStreams()
	if cli.Run(t.w.t.Context(), append(args, "--server=http://kubernetes", "--kubeconfig="+os.DevNull), flags, streams) == 0 {
		return ""
	}
	return strings.Join(strings.Fields(stderr.String()), " ")
}

func (t terminal) runKubectl(args []string) error {
	flags := pflag.NewFlagSet("kubectl", pflag.PanicOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	namespace := flags.StringP("namespace", "n", "", "")
	selector := flags.StringP("selector", "l", "", "")
	patch := flags.StringP("patch", "p", "", "")
	must(flags.Parse(args))
	method := map[string]string{"patch": http.MethodPatch, "delete": http.MethodDelete}[flags.Arg(0)]
	key := objectKey{flags.Arg(1) + "s", *namespace, flags.Arg(2)}
	if flags.Arg(0) == "annotate" {
		removal := fmt.Sprintf(`{"metadata":{"annotations":{%q:null}}}`, strings.TrimSuffix(flags.Arg(3), "-"))
		return t.write(http.MethodPatch, key, []byte(removal))
	}
	if *selector == "" {
		return t.write(method, key, []byte(*patch))
	}
	selected, _ := t.w.api.list(key, *selector)
	for _, v := range selected {
		if err := t.write(method, v.key, []byte(*patch)); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) setSuspend(kind, namespace, name string, suspend bool) {
	w.run(`kubectl patch %s -n %s %s -p '{"spec":{"suspend":%t}}'`, kind, namespace, name, suspend)
}

// get returns a Delegation. It is empty if there is none.
func (w *world) get(namespace, name string) *v1alpha1.Delegation {
	v, err := w.api.do(caller{}, http.MethodGet, objectKey{delegations, namespace, name}, false, nil)
	if err != nil {
		return &v1alpha1.Delegation{}
	}
	return v.delegation
}

// await waits until a Delegation has one of some reasons, and reports whether that has happened within ten minutes.
func (w *world) await(namespace, name string, reasons ...v1alpha1.Reason) bool {
	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		if slices.Contains(reasons, w.get(namespace, name).Status.Reason()) {
			return true
		}
	}
	return false
}

// mustAwait is await for a step without which a scenario can't continue.
func (w *world) mustAwait(namespace, name string, reason v1alpha1.Reason) {
	isReached := w.await(namespace, name, reason)
	w.expect(isReached, "%s/%s is %s, and never became %s", namespace, name, describe(w.get(namespace, name)), reason)
}

const (
	// endsWithin is how long all work may take to end when the faults have stopped and a user is on call.
	// The time in which a task works doesn't count, because thirty slow tasks may have to run one after the other.
	endsWithin = 20 * time.Minute
	// longestShift ends a schedule whose tasks never stop working.
	longestShift = 4 * time.Hour
	// schedulesRunFor is how long the on-call user lets the schedules run.
	schedulesRunFor = 8 * time.Minute
	// The on-call user makes a round every roundInterval, and waits for patience before a second command for one object.
	roundInterval, patience = 10 * time.Second, 2 * time.Minute
	// cleanUpTime is longer than any TTL, and than the polls that follow the end of a task.
	cleanUpTime = 90 * time.Second
)

// beOnCall waits for the last fault. Then it follows the advice of every Delegation that needs a user, until all have
// ended or endsWithin has passed.
func (w *world) beOnCall() {
	faults := w.readFaults()
	time.Sleep(max(time.Until(faults.calm), time.Until(faults.storeDownUntil)))
	w.log("user", "is on call")
	began, helped := time.Now(), map[string]time.Time{}
	for idle := time.Duration(0); idle < endsWithin && time.Since(began) < longestShift; time.Sleep(roundInterval) {
		if !w.hasWorkingTask() {
			idle += roundInterval
		}

		hasSchedules := w.suspendSchedules(time.Since(began) >= schedulesRunFor)
		unfinished := w.listUnfinished()
		if len(unfinished) == 0 && !hasSchedules {
			// The deletion after a TTL may take minutes, if the agent doesn't cancel a duplicate task.
			time.Sleep(cleanUpTime)
			if len(w.listUnfinished()) == 0 {
				return
			}
		}
		for _, v := range unfinished {
			d := w.get(v.key.namespace, v.key.name) // an earlier command of this round may have changed it
			situation := fmt.Sprint(d.UID, d.Status.Attempts, w.findAdvice(d))
			last, isRepeated := helped[situation]
			if command := w.chooseCommand(d, isRepeated); command != "" && time.Since(last) > patience {
				helped[situation] = time.Now()
				w.run("%s", command)
			}
		}
	}
}

func (w *world) listUnfinished() []*version {
	all, _ := w.api.list(objectKey{resource: delegations}, "")
	return slices.DeleteFunc(all, func(v *version) bool { return hasEnded(v.delegation) })
}

func (w *world) hasWorkingTask() bool {
	w.mu.Lock()
	agents := w.agents
	w.mu.Unlock()

	works := func(t *task) bool {
		return t.isOpenAt(time.Now()) && t.stepAt(time.Now()).state == v1alpha1.TaskStateWorking
	}
	return slices.ContainsFunc(agents, func(a *agent) bool { return len(a.listTasks(works)) > 0 })
}

// suspendSchedules suspends all schedules if that is due, and reports whether any was running.
func (w *world) suspendSchedules(isDue bool) (wasRunning bool) {
	all, _ := w.api.list(objectKey{resource: schedules}, "")
	for _, v := range slices.DeleteFunc(all, isSuspended) {
		if wasRunning = true; isDue {
			w.setSuspend("delegationschedule", v.key.namespace, v.key.name, true)
		}
	}
	return wasRunning
}

// suggestedStep returns the step that describe shows for a Delegation.
func (w *world) suggestedStep(d *v1alpha1.Delegation) state.Step {
	versions, _ := w.api.list(objectKey{resource: delegations, namespace: d.Namespace}, "")

	var all []*v1alpha1.Delegation
	for _, v := range versions {
		all = append(all, v.delegation)
	}
	return screen.NextStep(state.Prompt{}, d, all)
}

// action matches the suggested commands that change something, and captures the name of their object.
var action = regexp.MustCompile(`^kubectl (?:delegation (?:cancel|reply|resolve|retry)|patch delegation) -n \S+ (\S+)`)

// findAdvice returns the commands that a user can try for a Delegation that waits for a user, or for a context that may
// never become free. These are the alternatives that describe offers, and then, for a cause that the simulated user
// can't fix, the command that Troubleshooting gives to end a job. Nobody should have to delete a Delegation to end it.
func (w *world) findAdvice(d *v1alpha1.Delegation) []string {
	reason := d.Status.Reason()
	class := reason.Class()
	if class != v1alpha1.ClassPaused && class != v1alpha1.ClassNeedsAttention && reason != v1alpha1.ReasonWaitingForContext {
		return nil
	}

	if agent := d.AgentKey(); reason == v1alpha1.ReasonSuspended && !d.Spec.Suspend { // the user also owns the agent
		return []string{fmt.Sprintf(`kubectl patch remoteagent -n %s %s -p '{"spec":{"suspend":false}}'`, agent.Namespace, agent.Name)}
	}

	// Another unfinished Delegation gets its own turn.
	var commands []string
	command := w.suggestedStep(d).Command
	if match := action.FindStringSubmatch(command); match != nil && (match[1] == d.Name || isRetry(command)) {
		commands = expandChoices(command)
	}

	if class != v1alpha1.ClassNeedsAttention {
		return commands
	}
	if state.MayBeAtAgent(d) {
		return append(commands, state.Prompt{}.Command("resolve", d)+" --abandon")
	}
	return append(commands, state.Prompt{}.Command("cancel", d))
}

func isRetry(command string) bool { return strings.HasPrefix(command, "kubectl delegation retry") }

// expandChoices turns "resolve x (--done | --abandon)" into one command for each choice.
func expandChoices(command string) (commands []string) {
	start, choices, _ := strings.Cut(command, "(")
	for choice := range strings.SplitSeq(strings.TrimSuffix(choices, ")"), " | ") {
		commands = append(commands, start+choice)
	}
	return commands
}

// chooseCommand returns the first suggested command that a careful user would run, or empty if there is none. Such a
// user asks the agent's owner before resolving a message, and gives up if a resolution or a retry hasn't helped.
func (w *world) chooseCommand(d *v1alpha1.Delegation, isRepeated bool) string {
	var taskID string
	var isDone bool
	w.mu.Lock()
	agents := w.agents
	w.mu.Unlock()
	for _, a := range agents {
		for _, t := range a.listTasks(func(t *task) bool { return t.hasMessage(d.Status.Delivery.MessageID) }) {
			taskID, isDone = t.id, d.Spec.Continues != nil || t.stepAt(time.Now()).state == v1alpha1.TaskStateCompleted
		}
	}
	for _, command := range w.findAdvice(d) {
		switch {
		case strings.HasSuffix(command, "--adopt TASK") && (isRepeated || taskID == ""):
		case strings.HasSuffix(command, "--resend") && (isRepeated || taskID != ""):
		case strings.HasSuffix(command, "--done") && !isDone:
		case isRetry(command) && isRepeated:
		case strings.HasPrefix(command, "kubectl delegation reply"):
			return command + " '" + replyTo(d.Status.Question) + "'"
		default:
			return strings.Replace(command, "TASK", taskID, 1)
		}
	}
	return ""
}

// replyTo returns the text of a reply. It quotes the question that its author has read.
func replyTo(question string) string { return "yes to " + question }
