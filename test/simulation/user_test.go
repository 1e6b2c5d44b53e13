// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/cli"
)

// This file has what users do. They apply manifests, run kubectl, and run the real plugin.

// terminal is the connection of one command to the API server.
type terminal struct {
	w  *world
	by caller
}

func (w *world) newTerminal(command string) terminal {
	return terminal{w: w, by: caller{name: "user", command: command}}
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
	manifest := mustGet(json.Marshal(map[string]any{
		"metadata": map[string]any{"name": name, "labels": labels},
		"spec":     spec,
	}))

	t := w.newTerminal("kubectl create " + name)
	must(t.write(http.MethodPost, objectKey{resource, namespace, name}, manifest))
}

// newJob returns the spec of a job for an agent.
func (a *agent) newJob(s script) v1alpha1.JobSpec {
	text := string(mustGet(json.Marshal(s)))
	return v1alpha1.JobSpec{
		AgentRef: v1alpha1.AgentReference{Namespace: a.key.namespace, Name: a.key.name},
		Message:  v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: &text}}},
		Expect:   s.expectation(),
	}
}

// option changes the spec of a new job.
type option func(*v1alpha1.DelegationSpec)

func withMessageID(id string) option { return func(s *v1alpha1.DelegationSpec) { s.MessageID = id } }

func inContext(id string) option { return func(s *v1alpha1.DelegationSpec) { s.ContextID = id } }

// forCustomer sets the request metadata.
func forCustomer(id string) option {
	return func(s *v1alpha1.DelegationSpec) {
		s.RequestMetadata = &apiextensionsv1.JSON{Raw: fmt.Appendf(nil, `{"customer":%q}`, id)}
	}
}

func withRetries(limit int32) option {
	return func(s *v1alpha1.DelegationSpec) { s.Retry = &v1alpha1.RetryPolicy{Limit: limit} }
}

func withActiveDeadline(seconds int64) option {
	return func(s *v1alpha1.DelegationSpec) { s.ActiveDeadlineSeconds = &seconds }
}

func withDeliveryDeadline(deadline time.Duration) option {
	return func(s *v1alpha1.DelegationSpec) { s.DeliveryDeadline.Duration = deadline }
}

func notAfter(delay time.Duration) option {
	return func(s *v1alpha1.DelegationSpec) { s.NotAfter = &metav1.Time{Time: time.Now().Add(delay)} }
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

func orphaning(s *v1alpha1.DelegationSpec) { s.DeletionPolicy = v1alpha1.DeletionOrphan }

func safeToRepeat(s *v1alpha1.DelegationSpec) { s.SafeToRepeat = true }

// submit creates a job with the name of its script. The label batch has that name up to its last hyphen.
func (a *agent) submit(namespace string, s script, options ...option) {
	a.submitAs(namespace, s.Name, s, options...)
}

// submitAs is submit for a job that has been renamed.
func (a *agent) submitAs(namespace, name string, s script, options ...option) {
	spec := v1alpha1.DelegationSpec{JobSpec: a.newJob(s)}
	for _, change := range options {
		change(&spec)
	}

	labels := map[string]string{}
	if i := strings.LastIndex(s.Name, "-"); i > 0 {
		labels["batch"] = s.Name[:i]
	}

	a.w.create(delegations, namespace, name, labels, spec)
}

// submitBatch creates the jobs NAME-00, NAME-01 and so on.
func (a *agent) submitBatch(namespace string, count int, s script, options ...option) {
	for i := range count {
		member := s
		member.Name = fmt.Sprintf("%s-%02d", s.Name, i)
		a.submit(namespace, member, options...)
	}
}

const everyTwoMinutes = "*/2 * * * *"

// schedule creates a DelegationSchedule with the name of its script, which is due every two minutes.
func (a *agent) schedule(namespace string, s script, policy v1alpha1.ConcurrencyPolicy) {
	a.w.create(schedules, namespace, s.Name, nil, v1alpha1.DelegationScheduleSpec{
		Schedule:          everyTwoMinutes,
		ConcurrencyPolicy: policy,
		Template:          v1alpha1.DelegationTemplate{Spec: a.newJob(s)},
	})
}

// words matches the arguments of a command line, which may be in single quotes.
var words = regexp.MustCompile(`'[^']*'|\S+`)

// run runs a command line of the plugin, kubectl patch, kubectl delete, or kubectl annotate with a removal. A failure
// only goes into the trace, because a user's command may lose a race.
func (w *world) run(format string, values ...any) {
	line := fmt.Sprintf(format, values...)
	w.log("user", "$ %s", line)

	args := words.FindAllString(line, -1)[1:]
	for i := range args {
		args[i] = strings.Trim(args[i], "'")
	}

	if err := w.newTerminal(line).runKubectl(args); err != nil {
		w.log("user", "the command fails: %s", err)
	}
}

func (t terminal) runKubectl(args []string) error {
	if args[0] == "delegation" {
		return t.runPlugin(args[1:])
	}

	flags := pflag.NewFlagSet("kubectl", pflag.PanicOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	namespace := flags.StringP("namespace", "n", "", "")
	selector := flags.StringP("selector", "l", "", "")
	patch := flags.StringP("patch", "p", "", "")
	must(flags.Parse(args))

	verb := flags.Arg(0)
	key := objectKey{resource: flags.Arg(1) + "s", namespace: *namespace, name: flags.Arg(2)}
	if verb == "annotate" {
		removal := fmt.Sprintf(`{"metadata":{"annotations":{%q:null}}}`, strings.TrimSuffix(flags.Arg(3), "-"))
		return t.write(http.MethodPatch, key, []byte(removal))
	}

	method := map[string]string{"patch": http.MethodPatch, "delete": http.MethodDelete}[verb]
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

// runPlugin returns what the plugin has written to stderr, if it has failed with a message.
func (t terminal) runPlugin(args []string) error {
	// Cobra keeps each flag's completion function in a global map, and with it the plugin and its transport. That must
	// not keep the world of every schedule in memory.
	transport := &t
	t.w.t.Cleanup(func() { transport.w = nil })

	args = append(args, "--server=http://kubernetes", "--kubeconfig="+os.DevNull)
	flags := genericclioptions.NewConfigFlags(false).WithWrapConfigFn(func(*rest.Config) *rest.Config { return newRESTConfig(transport) })
	streams, _, _, stderr := genericiooptions.NewTestIOStreams()

	exitCode := cli.Run(t.w.t.Context(), args, flags, streams)

	message := strings.Join(strings.Fields(stderr.String()), " ")
	if exitCode != 0 && message != "" {
		return errors.New(message)
	}
	return nil
}

func (w *world) setSuspend(kind, namespace, name string, suspend bool) {
	w.run(`kubectl patch %s -n %s %s -p '{"spec":{"suspend":%t}}'`, kind, namespace, name, suspend)
}

// answerQuestionOf replies to the open question of a job in the namespace books.
func (w *world) answerQuestionOf(job string) {
	w.run("kubectl delegation reply -n books %s '%s'", job, replyTo(w.get(books, job).Status.Question))
}

// replyTo returns the text of a reply. It quotes the question that its author has read.
func replyTo(question string) string { return "yes to " + question }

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
	deadline := time.Now().Add(10 * time.Minute)
	for time.Now().Before(deadline) {
		if slices.Contains(reasons, w.get(namespace, name).Status.Reason()) {
			return true
		}
		time.Sleep(500 * time.Millisecond)
	}
	return false
}
