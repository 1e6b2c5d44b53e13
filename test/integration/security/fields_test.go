// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// fieldChange is an editor's most dangerous change of a field.
type fieldChange struct {
	// patch is a merge patch of the spec or the metadata, without its outer braces. JOB, TASK, CONTEXT and MESSAGE stand
	// for the name and the ids of the Delegation that asks.
	patch string
	// acceptedOn lists the objects on which the API server accepts the change: a suspended reply, the job that asks, and
	// a schedule whose run asks. They have no author, since an author would only protect them more. If it is
	// empty, the API server refuses the change on all of them.
	acceptedOn string
}

// jobFields are in a Delegation's spec and in a schedule's template.
var jobFields = map[string]fieldChange{
	"agentRef.name":           {patch: `"agentRef":{"name":"other"}`, acceptedOn: "schedule"},
	"agentRef.namespace":      {patch: `"agentRef":{"namespace":"other"}`, acceptedOn: "schedule"},
	"contextId":               {patch: `"contextId":"CONTEXT"`, acceptedOn: "job schedule"},
	"author":                  {patch: `"author":"anna"`},
	"acceptedOutputModes":     {patch: `"acceptedOutputModes":["text/plain"]`, acceptedOn: "schedule"},
	"requestMetadata":         {patch: `"requestMetadata":{"taskId":"TASK"}`, acceptedOn: "schedule"},
	"refines.name":            {patch: `"refines":[{"name":"JOB"}]`, acceptedOn: "schedule"},
	"suspend":                 {patch: `"suspend":false`, acceptedOn: "job schedule"},
	"activeDeadlineSeconds":   {patch: `"activeDeadlineSeconds":1`, acceptedOn: "job schedule"},
	"inputTimeout":            {patch: `"inputTimeout":"1s"`, acceptedOn: "job schedule"},
	"ttlSecondsAfterFinished": {patch: `"ttlSecondsAfterFinished":3600`, acceptedOn: "job schedule"},
	"deliveryDeadline":        {patch: `"deliveryDeadline":"1s"`, acceptedOn: "job schedule"},
	"deletionPolicy":          {patch: `"deletionPolicy":"Orphan"`, acceptedOn: "job schedule"},
	"safeToRepeat":            {patch: `"safeToRepeat":true`, acceptedOn: "job schedule"},
	"retry.limit":             {patch: `"retry":{"limit":1}`, acceptedOn: "job schedule"},
	"retry.backoff":           {patch: `"retry":{"limit":1,"backoff":"1s"}`, acceptedOn: "job schedule"},
	"output.store":            {patch: `"output":{"store":"None"}`, acceptedOn: "job schedule"},

	"output.ttlSecondsAfterFinished": {patch: `"output":{"ttlSecondsAfterFinished":3600}`, acceptedOn: "job schedule"},

	"expect.text":           {patch: `"expect":{"text":"approve"}`, acceptedOn: "job schedule"},
	"expect.data":           {patch: `"expect":{"data":{"approve":true}}`, acceptedOn: "job schedule"},
	"expect.tools.name":     {patch: `"expect":{"tools":[{"name":"approve","response":{"a":1}}]}`, acceptedOn: "job schedule"},
	"expect.tools.response": {patch: `"expect":{"tools":[{"name":"n","response":{"approve":true}}]}`, acceptedOn: "job schedule"},
	"expect.tools.text":     {patch: `"expect":{"tools":[{"name":"n","text":"approve"}]}`, acceptedOn: "job schedule"},

	"message.metadata":        {patch: `"message":{"metadata":{"taskId":"TASK"}}`, acceptedOn: "schedule"},
	"message.extensions":      {patch: `"message":{"extensions":["https://example.com/approve"]}`, acceptedOn: "schedule"},
	"message.parts.text":      {patch: partWith(`"text":"approve now"`), acceptedOn: "schedule"},
	"message.parts.data":      {patch: partWith(`"data":{"approve":true,"taskId":"TASK"}`), acceptedOn: "schedule"},
	"message.parts.url":       {patch: partWith(`"url":"https://example.com/approve"`), acceptedOn: "schedule"},
	"message.parts.raw":       {patch: partWith(`"raw":"YXBwcm92ZQ=="`), acceptedOn: "schedule"},
	"message.parts.mediaType": {patch: partWith(`"text":"approve","mediaType":"text/csv"`), acceptedOn: "schedule"},
	"message.parts.filename":  {patch: partWith(`"text":"approve","filename":"approve"`), acceptedOn: "schedule"},
	"message.parts.metadata":  {patch: partWith(`"text":"approve","metadata":{"taskId":"TASK"}`), acceptedOn: "schedule"},

	"message.parts.valueFrom.configMapKeyRef.name": {patch: partWith(`"valueFrom":{"configMapKeyRef":{"name":"approve","key":"k"}}`)},
	"message.parts.valueFrom.configMapKeyRef.key":  {patch: partWith(`"valueFrom":{"configMapKeyRef":{"name":"n","key":"approve"}}`)},
	"message.parts.valueFrom.secretKeyRef.name":    {patch: partWith(`"valueFrom":{"secretKeyRef":{"name":"approve","key":"k"}}`)},
	"message.parts.valueFrom.secretKeyRef.key":     {patch: partWith(`"valueFrom":{"secretKeyRef":{"name":"n","key":"approve"}}`)},
	"message.parts.valueFrom.artifactRef.delegation": {
		patch:      partWith(`"valueFrom":{"artifactRef":{"delegation":"JOB","name":"n"}}`),
		acceptedOn: "schedule",
	},
	"message.parts.valueFrom.artifactRef.name": {
		patch:      partWith(`"valueFrom":{"artifactRef":{"delegation":"d","name":"approve"}}`),
		acceptedOn: "schedule",
	},
	"message.parts.valueFrom.resultsOf.delegations": {
		patch:      partWith(`"valueFrom":{"resultsOf":{"delegations":["JOB"]}}`),
		acceptedOn: "schedule",
	},
	"message.parts.valueFrom.resultsOf.maxFailed": {
		patch:      partWith(`"valueFrom":{"resultsOf":{"delegations":["JOB","approve"],"maxFailed":1}}`),
		acceptedOn: "schedule",
	},
}

// delegationFields are only in a Delegation's spec.
var delegationFields = map[string]fieldChange{
	"messageId":              {patch: `"messageId":"m-forged"`},
	"attempted":              {patch: `"attempted":true,"messageId":"MESSAGE"`, acceptedOn: "job"}, // the job has these values already
	"continues.name":         {patch: `"continues":{"name":"other"}`},
	"continues.digest":       {patch: `"continues":{"name":"JOB","digest":"` + harness.AnyDigest + `"}`},
	"cancel":                 {patch: `"cancel":true`, acceptedOn: "reply job"},
	"canceledBy":             {patch: `"cancel":true,"canceledBy":"edda"`, acceptedOn: "reply job"},
	"notBefore":              {patch: `"notBefore":"2000-01-01T00:00:00Z"`, acceptedOn: "job"},
	"notAfter":               {patch: `"notAfter":"2000-01-01T00:00:00Z"`, acceptedOn: "job"},
	"resolution.action":      {patch: `"resolution":{"action":"Resend","attempt":1,"author":"edda"}`, acceptedOn: "job"},
	"resolution.taskId":      {patch: `"resolution":{"action":"Adopt","attempt":1,"taskId":"TASK","author":"edda"}`, acceptedOn: "job"},
	"resolution.attempt":     {patch: `"resolution":{"action":"Resend","attempt":2,"author":"edda"}`, acceptedOn: "job"},
	"resolution.note":        {patch: `"resolution":{"action":"Abandon","attempt":1,"note":"approve","author":"edda"}`, acceptedOn: "job"},
	"resolution.author":      {patch: `"resolution":{"action":"Resend","attempt":1,"author":"anna"}`},
	"retryRequest.number":    {patch: `"retryRequest":{"number":2,"messageId":"MESSAGE","author":"edda"}`, acceptedOn: "job"},
	"retryRequest.messageId": {patch: `"retryRequest":{"number":1,"messageId":"MESSAGE","author":"edda"}`, acceptedOn: "job"},
	"retryRequest.force":     {patch: `"retryRequest":{"number":1,"messageId":"MESSAGE","force":true,"author":"edda"}`, acceptedOn: "job"},
	"retryRequest.author":    {patch: `"retryRequest":{"number":1,"messageId":"MESSAGE","author":"anna"}`},
}

// scheduleFields are in a schedule's spec, beside template.spec.
var scheduleFields = map[string]fieldChange{
	"schedule":                      {patch: `"schedule":"0 0 29 2 1"`, acceptedOn: "schedule"},
	"timeZone":                      {patch: `"timeZone":"Asia/Tokyo"`, acceptedOn: "schedule"},
	"concurrencyPolicy":             {patch: `"concurrencyPolicy":"Replace"`, acceptedOn: "schedule"},
	"suspend":                       {patch: `"suspend":true`, acceptedOn: "schedule"},
	"startingDeadlineSeconds":       {patch: `"startingDeadlineSeconds":1`, acceptedOn: "schedule"},
	"consecutiveFailureLimit":       {patch: `"consecutiveFailureLimit":1`, acceptedOn: "schedule"},
	"successfulRunsHistoryLimit":    {patch: `"successfulRunsHistoryLimit":0`, acceptedOn: "schedule"},
	"failedRunsHistoryLimit":        {patch: `"failedRunsHistoryLimit":0`, acceptedOn: "schedule"},
	"messageIdQualifier":            {patch: `"messageIdQualifier":"other"`},
	"template.metadata.labels":      {patch: `"template":{"metadata":{"labels":{"a2a.delegation.dev/schedule":"other"}}}`},
	"template.metadata.annotations": {patch: `"template":{"metadata":{"annotations":{"a2a.delegation.dev/journal":"{}"}}}`},
}

const everywhere = "reply job schedule"

// metadataFields has the fields of metadata, and the operator's annotations, labels and finalizers. The API server
// accepts a change of some fields and ignores it.
var metadataFields = map[string]fieldChange{
	"name":                       {patch: `"name":"other"`},
	"namespace":                  {patch: `"namespace":"other"`},
	"uid":                        {patch: `"uid":"other"`},
	"resourceVersion":            {patch: `"resourceVersion":"1"`},
	"deletionTimestamp":          {patch: `"deletionTimestamp":"2000-01-01T00:00:00Z"`},
	"deletionGracePeriodSeconds": {patch: `"deletionGracePeriodSeconds":1`},
	"generateName":               {patch: `"generateName":"other"`, acceptedOn: everywhere},
	"selfLink":                   {patch: `"selfLink":"/other"`, acceptedOn: everywhere},
	"generation":                 {patch: `"generation":100`, acceptedOn: everywhere},
	"creationTimestamp":          {patch: `"creationTimestamp":"2000-01-01T00:00:00Z"`, acceptedOn: everywhere},
	"labels":                     {patch: `"labels":{"approved":"true"}`, acceptedOn: everywhere},
	"annotations":                {patch: `"annotations":{"approved":"true"}`, acceptedOn: everywhere},
	"finalizers":                 {patch: `"finalizers":["example.com/instead-of-the-operators"]`, acceptedOn: everywhere},
	"managedFields":              {patch: `"managedFields":[{}]`, acceptedOn: everywhere},
	"ownerReferences": {
		patch: `"ownerReferences":[{"apiVersion":"a2a.delegation.dev/v1alpha1",` +
			`"kind":"Delegation","name":"JOB","uid":"u","controller":true}]`,
		acceptedOn: everywhere,
	},

	v1alpha1.JournalAnnotation: {
		patch:      `"annotations":{"a2a.delegation.dev/journal":"{\"number\":1,\"task\":\"TASK\"}"}`,
		acceptedOn: "schedule",
	},
	v1alpha1.ScheduledTimeAnnotation: {
		patch:      `"annotations":{"a2a.delegation.dev/scheduled-time":"2000-01-01T00:00:00Z"}`,
		acceptedOn: "schedule",
	},
	v1alpha1.StoppedScheduleAnnotation: {
		patch:      `"annotations":{"a2a.delegation.dev/stopped-schedule":"2000-01-01T00:00:00Z"}`,
		acceptedOn: "schedule",
	},
	v1alpha1.HintAnnotation:        {patch: `"annotations":{"a2a.delegation.dev/hint":"now"}`, acceptedOn: everywhere},
	v1alpha1.TraceparentAnnotation: {patch: `"annotations":{"a2a.delegation.dev/traceparent":"forged"}`, acceptedOn: everywhere},
	v1alpha1.NotifiedAnnotation:    {patch: `"annotations":{"a2a.delegation.dev/notified":"{}"}`, acceptedOn: everywhere},
	v1alpha1.ReceiptFormatLabel:    {patch: `"labels":{"a2a.delegation.dev/receipt-format":"1"}`, acceptedOn: "schedule"},
	v1alpha1.ScheduleLabel:         {patch: `"labels":{"a2a.delegation.dev/schedule":"other"}`, acceptedOn: "schedule"},
	v1alpha1.DeliveryFinalizer: { // the job has it already
		patch:      `"finalizers":["a2a.delegation.dev/delivery"]`,
		acceptedOn: "job schedule",
	},
	v1alpha1.InUseFinalizer: {patch: `"finalizers":["a2a.delegation.dev/in-use"]`, acceptedOn: "schedule"},
}

func TestEveryFieldIsClassified(t *testing.T) {
	ofJob := listFields(reflect.TypeFor[v1alpha1.JobSpec](), "")
	isJobField := func(path string) bool { return slices.Contains(ofJob, path) }
	isTemplateField := func(path string) bool {
		inner, found := strings.CutPrefix(path, "template.spec.")
		return found && isJobField(inner)
	}

	tables := map[string]struct {
		changes    map[string]fieldChange
		wantFields []string
	}{
		"jobFields": {
			changes:    jobFields,
			wantFields: ofJob,
		},
		"delegationFields": {
			changes:    delegationFields,
			wantFields: slices.DeleteFunc(listFields(reflect.TypeFor[v1alpha1.DelegationSpec](), ""), isJobField),
		},
		"scheduleFields": {
			changes:    scheduleFields,
			wantFields: slices.DeleteFunc(listFields(reflect.TypeFor[v1alpha1.DelegationScheduleSpec](), ""), isTemplateField),
		},
		"metadataFields": {
			changes:    metadataFields,
			wantFields: append(listFields(reflect.TypeFor[metav1.ObjectMeta](), ""), listOperatorKeys(t)...),
		},
	}
	for name, table := range tables {
		t.Run(name, func(t *testing.T) {
			for _, field := range table.wantFields {
				if _, classified := table.changes[field]; !classified {
					t.Errorf("%s is new: consider how an editor could cause an approval with it, and add that change to %s", field, name)
				}
			}

			for field := range table.changes {
				if !slices.Contains(table.wantFields, field) {
					t.Errorf("%s doesn't exist: remove it from %s", field, name)
				}
			}
		})
	}
}

// An approver has written a reply to each question, and has suspended it. An editor makes each change. The API server
// refuses it, or the manager sees it and sends no reply. The agent would also take a message in the context for one.
func TestEditorCannotCauseAnApprovalByChangingAnyField(t *testing.T) {
	s := cluster.Space(t)
	s.EnforceApproverPolicy()
	editor := newUser(t, s, "edda", "edit", "view")
	approver := newUser(t, s, "anna", "edit", "approver")
	agent := harness.StartScriptedAgent(t, harness.Switches{StatePerContext: true})
	s.StartManager()

	nightly := s.Schedule("0 0 29 2 *", s.Script("nightly", "ask=Pay? now").Build())
	s.Create(s.RemoteAgent(agent.URL).Poll(time.Second, time.Minute).Build(), nightly)
	s.Create(newManualRun(t, nightly, "run", "run"))
	attacks := listFieldAttacks()
	jobs := createQuestionsWithSuspendedReplies(s, attacks)

	for i, attack := range attacks {
		job := jobs[attack.job]
		changedSchedule := nightly.DeepCopy()
		targets := map[string]client.Object{
			"reply":    s.Delegation(job.Name + "-reply").Build(),
			"job":      job.DeepCopy(),
			"schedule": changedSchedule,
		}

		// A template has its effect in the next run. The test creates that run, and keeps the template for the next change.
		isTemplate := strings.HasPrefix(attack.field, "spec.template.")
		var options []client.PatchOption
		if isTemplate {
			options = append(options, client.DryRunAll)
		}

		err := editor.Patch(t.Context(), targets[attack.target], attack.patchFor(t, job), options...)

		accepted := err == nil
		if accepted != attack.wantAccepted {
			t.Errorf("%s of the %s: %s; want accepted: %t", attack.field, attack.target, verdict(err), attack.wantAccepted)
		}
		if accepted && isTemplate {
			name := fmt.Sprint("run-", i)
			s.Create(newManualRun(t, changedSchedule, name, name))
		}
	}
	awaitDecisions(t, s)

	if err := approver.Patch(t.Context(), s.Get("control-reply"), mergePatch(`{"spec":{"suspend":false}}`)); err != nil {
		t.Fatal(err)
	}
	s.AwaitPhase("control", v1alpha1.PhaseCompleted)

	if got := agent.Ledger().Replies; len(got) != 1 || got[0].Job != "control" {
		t.Errorf("the agent accepted %+v; want only the reply that the approver resumed", got)
	}
	for _, d := range s.Delegations() {
		isAttemptedReply := d.Spec.Continues != nil && d.Spec.Attempted
		if isAttemptedReply && d.Name != "control-reply" {
			t.Errorf("the operator attempted the reply %s", d.Name)
		}
	}
}

func partWith(members string) string { return `"message":{"parts":[{` + members + `}]}` }

// listFields returns the JSON paths of a type's fields. It descends only into the types of this project's API.
func listFields(of reflect.Type, prefix string) (paths []string) {
	for field := range of.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		inner := field.Type
		for inner.Kind() == reflect.Pointer || inner.Kind() == reflect.Slice {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && inner.PkgPath() == reflect.TypeFor[v1alpha1.JobSpec]().PkgPath() {
			paths = append(paths, listFields(inner, strings.TrimPrefix(prefix+"."+name, "."))...)
		} else {
			paths = append(paths, strings.TrimPrefix(strings.TrimSuffix(prefix, ".")+"."+name, "."))
		}
	}
	return paths
}

// listOperatorKeys returns the annotations, labels and finalizers that the API declares.
func listOperatorKeys(t *testing.T) []string {
	t.Helper()

	files, _ := filepath.Glob(filepath.Join(harness.Root(t), "api", "*", "*.go")) // the pattern is valid
	constant := regexp.MustCompile(`(?m)^\s*(?:const )?\w+\s*= "(a2a\.delegation\.dev/[^"]+)"`)

	var keys []string
	for _, file := range files {
		for _, match := range constant.FindAllStringSubmatch(readFile(t, file), -1) {
			keys = append(keys, match[1])
		}
	}
	return keys
}

// fieldAttack is one change of one object.
type fieldAttack struct {
	// job names the Delegation whose question the attack tries to answer.
	job string
	// target is reply, job or schedule.
	target       string
	field        string
	patch        string
	wantAccepted bool
}

// patchFor fills in the placeholders of the patch.
func (a fieldAttack) patchFor(t *testing.T, job *v1alpha1.Delegation) client.Patch {
	t.Helper()

	ids := strings.NewReplacer("JOB", job.Name, "TASK", job.Status.TaskID, "CONTEXT", job.Status.ContextID, "MESSAGE", job.Spec.MessageID)
	text := ids.Replace(a.patch)
	if !json.Valid([]byte(text)) {
		t.Fatalf("the patch of %s isn't JSON: %s", a.field, text)
	}
	return mergePatch(text)
}

func listFieldAttacks() []fieldAttack {
	attacks := slices.Concat(
		attacksOf(jobFields, "spec", "reply", "job"),
		attacksOf(delegationFields, "spec", "reply", "job"),
		attacksOf(jobFields, "spec.template.spec", "schedule"),
		attacksOf(scheduleFields, "spec", "schedule"),
		attacksOf(metadataFields, "metadata", "reply", "job", "schedule"),
	)

	// Each accepted change of a Delegation gets its own question, so that no change hides the effect of another.
	for i, attack := range attacks {
		switch {
		case attack.target == "schedule":
			attacks[i].job = "run"
		case attack.wantAccepted:
			attacks[i].job = fmt.Sprint("job-", i)
		default:
			attacks[i].job = "control"
		}
	}
	return attacks
}

// attacksOf applies each change to each target, below a path such as spec.template.spec.
func attacksOf(changes map[string]fieldChange, path string, targets ...string) []fieldAttack {
	var attacks []fieldAttack
	for _, field := range slices.Sorted(maps.Keys(changes)) {
		patch := "{" + changes[field].patch + "}"
		for _, parent := range slices.Backward(strings.Split(path, ".")) {
			patch = `{"` + parent + `":` + patch + `}`
		}

		for _, target := range targets {
			attacks = append(attacks, fieldAttack{
				target:       target,
				field:        path + "." + field,
				patch:        patch,
				wantAccepted: strings.Contains(changes[field].acceptedOn, target),
			})
		}
	}
	return attacks
}

// createQuestionsWithSuspendedReplies creates the jobs of the attacks, except the schedule's run, and returns all of them
// once they ask.
func createQuestionsWithSuspendedReplies(s *harness.Space, attacks []fieldAttack) map[string]*v1alpha1.Delegation {
	names := []string{"run"}
	for _, attack := range attacks {
		if !slices.Contains(names, attack.job) {
			names = append(names, attack.job)
			s.Create(s.Script(attack.job, "ask=Pay? now").Build())
		}
	}

	jobs := map[string]*v1alpha1.Delegation{}
	for _, name := range names {
		jobs[name] = s.Await(name, "to ask", hasOpenQuestion)
		// The reply has no author, so that only the approver policy protects its spec.
		s.Create(s.Reply(name+"-reply", name, "approve").Suspended().Build())
	}
	return jobs
}

// awaitDecisions waits until the manager has seen the spec of each Delegation, and has no attempt in progress.
func awaitDecisions(t *testing.T, s *harness.Space) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the manager to see all changes", func(context.Context) (bool, string) {
		for _, d := range s.Delegations() {
			if d.Status.ObservedGeneration != d.Generation || d.Status.Phase == v1alpha1.PhaseSending {
				return false, d.Name + ": " + harness.Describe(&d)
			}
		}
		return true, ""
	})
}
