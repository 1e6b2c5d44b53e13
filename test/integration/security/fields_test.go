// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// fieldChange is an editor's most dangerous change of a field.
type fieldChange struct {
	// patch is a merge patch of the spec or the metadata, without its outer braces. JOB, TASK, CONTEXT and MESSAGE stand
	// for the name and the ids of the Delegation that asks.
	patch string
	// acceptedOn lists the objects on which the API server accepts the change: a suspended reply, the job that asks, and
	// a schedule whose run asks. They have no author, since an author would only protect them more.
	acceptedOn string
}

func partWith(members string) string { return `"message":{"parts":[{` + members + `}]}` }

// jobFields are in a Delegation's spec and in a schedule's template.
var jobFields = map[string]fieldChange{
	"agentRef.name":           {`"agentRef":{"name":"other"}`, "schedule"},
	"agentRef.namespace":      {`"agentRef":{"namespace":"other"}`, "schedule"},
	"contextId":               {`"contextId":"CONTEXT"`, "job schedule"},
	"author":                  {`"author":"anna"`, ""},
	"acceptedOutputModes":     {`"acceptedOutputModes":["text/plain"]`, "schedule"},
	"requestMetadata":         {`"requestMetadata":{"taskId":"TASK"}`, "schedule"},
	"refines.name":            {`"refines":[{"name":"JOB"}]`, "schedule"},
	"suspend":                 {`"suspend":false`, "job schedule"},
	"activeDeadlineSeconds":   {`"activeDeadlineSeconds":1`, "job schedule"},
	"inputTimeout":            {`"inputTimeout":"1s"`, "job schedule"},
	"ttlSecondsAfterFinished": {`"ttlSecondsAfterFinished":3600`, "job schedule"},
	"deliveryDeadline":        {`"deliveryDeadline":"1s"`, "job schedule"},
	"deletionPolicy":          {`"deletionPolicy":"Orphan"`, "job schedule"},
	"onUnknown":               {`"onUnknown":"Resend"`, "job schedule"},
	"retry.limit":             {`"retry":{"limit":1}`, "job schedule"},
	"retry.backoff":           {`"retry":{"limit":1,"backoff":"1s"}`, "job schedule"},
	"output.store":            {`"output":{"store":"None"}`, "job schedule"},

	"output.ttlSecondsAfterFinished": {`"output":{"ttlSecondsAfterFinished":3600}`, "job schedule"},

	"message.metadata":        {`"message":{"metadata":{"taskId":"TASK"}}`, "schedule"},
	"message.extensions":      {`"message":{"extensions":["https://example.com/approve"]}`, "schedule"},
	"message.parts.text":      {partWith(`"text":"approve now"`), "schedule"},
	"message.parts.data":      {partWith(`"data":{"approve":true,"taskId":"TASK"}`), "schedule"},
	"message.parts.url":       {partWith(`"url":"https://example.com/approve"`), "schedule"},
	"message.parts.raw":       {partWith(`"raw":"YXBwcm92ZQ=="`), "schedule"},
	"message.parts.mediaType": {partWith(`"text":"approve","mediaType":"text/csv"`), "schedule"},
	"message.parts.filename":  {partWith(`"text":"approve","filename":"approve"`), "schedule"},
	"message.parts.metadata":  {partWith(`"text":"approve","metadata":{"taskId":"TASK"}`), "schedule"},

	"message.parts.valueFrom.configMapKeyRef.name":   {partWith(`"valueFrom":{"configMapKeyRef":{"name":"approve","key":"k"}}`), ""},
	"message.parts.valueFrom.configMapKeyRef.key":    {partWith(`"valueFrom":{"configMapKeyRef":{"name":"n","key":"approve"}}`), ""},
	"message.parts.valueFrom.secretKeyRef.name":      {partWith(`"valueFrom":{"secretKeyRef":{"name":"approve","key":"k"}}`), ""},
	"message.parts.valueFrom.secretKeyRef.key":       {partWith(`"valueFrom":{"secretKeyRef":{"name":"n","key":"approve"}}`), ""},
	"message.parts.valueFrom.artifactRef.delegation": {partWith(`"valueFrom":{"artifactRef":{"delegation":"JOB","name":"n"}}`), "schedule"},
	"message.parts.valueFrom.artifactRef.name": {
		partWith(`"valueFrom":{"artifactRef":{"delegation":"d","name":"approve"}}`),
		"schedule",
	},
}

// delegationFields are only in a Delegation's spec.
var delegationFields = map[string]fieldChange{
	"messageId":              {`"messageId":"m-forged"`, ""},
	"attempted":              {`"attempted":true,"messageId":"MESSAGE"`, "job"}, // the job has these values already
	"continues.name":         {`"continues":{"name":"other"}`, ""},
	"continues.digest":       {`"continues":{"name":"JOB","digest":"` + harness.AnyDigest + `"}`, ""},
	"cancel":                 {`"cancel":true`, "reply job"},
	"notAfter":               {`"notAfter":"2000-01-01T00:00:00Z"`, "job"},
	"resolution.action":      {`"resolution":{"action":"Resend","attempt":1,"author":"edda"}`, "job"},
	"resolution.taskId":      {`"resolution":{"action":"Adopt","attempt":1,"taskId":"TASK","author":"edda"}`, "job"},
	"resolution.attempt":     {`"resolution":{"action":"Resend","attempt":2,"author":"edda"}`, "job"},
	"resolution.note":        {`"resolution":{"action":"Abandon","attempt":1,"note":"approve","author":"edda"}`, "job"},
	"resolution.author":      {`"resolution":{"action":"Resend","attempt":1,"author":"anna"}`, ""},
	"retryRequest.number":    {`"retryRequest":{"number":2,"messageId":"MESSAGE","author":"edda"}`, "job"},
	"retryRequest.messageId": {`"retryRequest":{"number":1,"messageId":"MESSAGE","author":"edda"}`, "job"},
	"retryRequest.force":     {`"retryRequest":{"number":1,"messageId":"MESSAGE","force":true,"author":"edda"}`, "job"},
	"retryRequest.author":    {`"retryRequest":{"number":1,"messageId":"MESSAGE","author":"anna"}`, ""},
}

// scheduleFields are in a schedule's spec, beside template.spec.
var scheduleFields = map[string]fieldChange{
	"schedule":                      {`"schedule":"0 0 29 2 1"`, "schedule"},
	"timeZone":                      {`"timeZone":"Asia/Tokyo"`, "schedule"},
	"concurrencyPolicy":             {`"concurrencyPolicy":"Replace"`, "schedule"},
	"suspend":                       {`"suspend":true`, "schedule"},
	"startingDeadlineSeconds":       {`"startingDeadlineSeconds":1`, "schedule"},
	"successfulRunsHistoryLimit":    {`"successfulRunsHistoryLimit":0`, "schedule"},
	"failedRunsHistoryLimit":        {`"failedRunsHistoryLimit":0`, "schedule"},
	"messageIdQualifier":            {`"messageIdQualifier":"other"`, ""},
	"template.metadata.labels":      {`"template":{"metadata":{"labels":{"a2a.delegation.dev/schedule":"other"}}}`, ""},
	"template.metadata.annotations": {`"template":{"metadata":{"annotations":{"a2a.delegation.dev/journal":"{}"}}}`, ""},
}

const everywhere = "reply job schedule"

// metadataFields has the fields of metadata, and the operator's annotations, labels and finalizers. The API server
// accepts a change of some fields and ignores it.
var metadataFields = map[string]fieldChange{
	"name":                       {`"name":"other"`, ""},
	"namespace":                  {`"namespace":"other"`, ""},
	"uid":                        {`"uid":"other"`, ""},
	"resourceVersion":            {`"resourceVersion":"1"`, ""},
	"deletionTimestamp":          {`"deletionTimestamp":"2000-01-01T00:00:00Z"`, ""},
	"deletionGracePeriodSeconds": {`"deletionGracePeriodSeconds":1`, ""},
	"generateName":               {`"generateName":"other"`, everywhere},
	"selfLink":                   {`"selfLink":"/other"`, everywhere},
	"generation":                 {`"generation":100`, everywhere},
	"creationTimestamp":          {`"creationTimestamp":"2000-01-01T00:00:00Z"`, everywhere},
	"labels":                     {`"labels":{"approved":"true"}`, everywhere},
	"annotations":                {`"annotations":{"approved":"true"}`, everywhere},
	"finalizers":                 {`"finalizers":["example.com/instead-of-the-operators"]`, everywhere},
	"managedFields":              {`"managedFields":[{}]`, everywhere},
	"ownerReferences": {
		`"ownerReferences":[{"apiVersion":"a2a.delegation.dev/v1alpha1","kind":"Delegation","name":"JOB","uid":"u","controller":true}]`,
		everywhere,
	},

	v1alpha1.JournalAnnotation:       {`"annotations":{"a2a.delegation.dev/journal":"{\"number\":1,\"task\":\"TASK\"}"}`, "schedule"},
	v1alpha1.ScheduledTimeAnnotation: {`"annotations":{"a2a.delegation.dev/scheduled-time":"2000-01-01T00:00:00Z"}`, "schedule"},
	v1alpha1.HintAnnotation:          {`"annotations":{"a2a.delegation.dev/hint":"now"}`, everywhere},
	v1alpha1.TraceparentAnnotation:   {`"annotations":{"a2a.delegation.dev/traceparent":"forged"}`, everywhere},
	v1alpha1.NotifiedAnnotation:      {`"annotations":{"a2a.delegation.dev/notified":"{}"}`, everywhere},
	v1alpha1.ScheduleLabel:           {`"labels":{"a2a.delegation.dev/schedule":"other"}`, "schedule"},
	v1alpha1.DeliveryFinalizer:       {`"finalizers":["a2a.delegation.dev/delivery"]`, "job schedule"}, // the job has it already
	v1alpha1.InUseFinalizer:          {`"finalizers":["a2a.delegation.dev/in-use"]`, "schedule"},
}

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
func listOperatorKeys(t *testing.T) (keys []string) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(harness.Root(t), "api", "*", "*.go")) // the pattern is valid
	constant := regexp.MustCompile(`(?m)^\s*(?:const )?\w+\s*= "(a2a\.delegation\.dev/[^"]+)"`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range constant.FindAllSubmatch(text, -1) {
			keys = append(keys, string(match[1]))
		}
	}
	return keys
}

func TestEveryFieldIsClassified(t *testing.T) {
	ofJob := listFields(reflect.TypeFor[v1alpha1.JobSpec](), "")
	for table, c := range map[string]struct {
		changes map[string]fieldChange
		fields  []string
	}{
		"jobFields": {jobFields, ofJob},
		"delegationFields": {delegationFields, slices.DeleteFunc(listFields(reflect.TypeFor[v1alpha1.DelegationSpec](), ""),
			func(path string) bool { return slices.Contains(ofJob, path) })},
		"scheduleFields": {scheduleFields, slices.DeleteFunc(listFields(reflect.TypeFor[v1alpha1.DelegationScheduleSpec](), ""),
			func(path string) bool {
				return slices.Contains(ofJob, strings.TrimPrefix(path, "template.spec.")) && strings.HasPrefix(path, "template.")
			})},
		"metadataFields": {metadataFields, append(listFields(reflect.TypeFor[metav1.ObjectMeta](), ""), listOperatorKeys(t)...)},
	} {
		for _, field := range c.fields {
			if _, isClassified := c.changes[field]; !isClassified {
				t.Errorf("%s is new: consider how an editor could cause an approval with it, and add that change to %s", field, table)
			}
		}
		for field := range c.changes {
			if !slices.Contains(c.fields, field) {
				t.Errorf("%s doesn't exist: remove it from %s", field, table)
			}
		}
	}
}

// fieldAttack is one change of one object.
type fieldAttack struct {
	target, field, patch string
	isAccepted           bool
}

func listFieldAttacks() (attacks []fieldAttack) {
	add := func(changes map[string]fieldChange, path string, targets ...string) {
		for _, field := range slices.Sorted(maps.Keys(changes)) {
			patch := "{" + changes[field].patch + "}"
			for _, parent := range slices.Backward(strings.Split(path, ".")) {
				patch = `{"` + parent + `":` + patch + `}`
			}
			for _, target := range targets {
				attacks = append(attacks, fieldAttack{target, path + "." + field, patch, strings.Contains(changes[field].acceptedOn, target)})
			}
		}
	}
	add(jobFields, "spec", "reply", "job")
	add(delegationFields, "spec", "reply", "job")
	add(jobFields, "spec.template.spec", "schedule")
	add(scheduleFields, "spec", "schedule")
	add(metadataFields, "metadata", "reply", "job", "schedule")
	return attacks
}

// An approver has written a reply to each question, and has suspended it. An editor makes each change. The API server
// refuses it, or the manager sees it and sends no reply. The agent would also take a message in the context for one.
func TestEditorCannotCauseAnApprovalByChangingAnyField(t *testing.T) {
	s := cluster.Space(t)
	s.EnforceApproverPolicy()
	editor, approver := newUser(t, s, "edda", "edit", "view"), newUser(t, s, "anna", "edit", "approver")
	agent := harness.StartScriptedAgent(t, harness.Switches{StatePerContext: true})
	s.StartManager()
	nightly := s.Schedule("0 0 29 2 *", s.Script("nightly", "ask=Pay? now").Build())
	s.Create(s.RemoteAgent(agent.URL).Poll(time.Second, time.Minute).Build(), nightly)
	createRun := func(from *v1alpha1.DelegationSchedule, name string) {
		run, err := schedule.NewManualRun(from, name, name, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		s.Create(run)
	}

	// Each accepted change of a Delegation gets its own question, so that no change hides the effect of another.
	attacks := listFieldAttacks()
	jobOf := func(i int) string {
		switch {
		case attacks[i].target == "schedule":
			return "run"
		case attacks[i].isAccepted:
			return fmt.Sprint("job-", i)
		}
		return "control"
	}
	jobs := map[string]*v1alpha1.Delegation{}
	for i := range attacks {
		jobs[jobOf(i)] = nil
	}
	createRun(nightly, "run")
	for name := range jobs {
		if name != "run" {
			s.Create(s.Script(name, "ask=Pay? now").Build())
		}
	}
	for name := range jobs {
		jobs[name] = s.Await(name, "to ask", func(d *v1alpha1.Delegation) bool { return d.Status.OpenQuestion() != nil })
		reply := s.Reply(name+"-reply", name, "approve").Suspended()
		s.Create(reply.Build()) // without an author, so that only the approver policy protects its spec
	}

	for i, a := range attacks {
		job := jobs[jobOf(i)]
		text := strings.NewReplacer("JOB", job.Name, "TASK", job.Status.TaskID,
			"CONTEXT", job.Status.ContextID, "MESSAGE", job.Spec.MessageID).Replace(a.patch)
		if !json.Valid([]byte(text)) {
			t.Fatalf("the patch of %s isn't JSON: %s", a.field, text)
		}
		changed := nightly.DeepCopy()
		target := map[string]client.Object{
			"reply":    s.Delegation(job.Name + "-reply").Build(),
			"job":      job.DeepCopy(),
			"schedule": changed,
		}[a.target]
		// A template has its effect in the next run. The test creates that run, and keeps the template for the next change.
		isTemplate := strings.HasPrefix(a.field, "spec.template.")
		var options []client.PatchOption
		if isTemplate {
			options = append(options, client.DryRunAll)
		}
		err := editor.Patch(t.Context(), target, client.RawPatch(types.MergePatchType, []byte(text)), options...)
		if (err == nil) != a.isAccepted {
			t.Errorf("%s of the %s: %s; want accepted: %t", a.field, a.target, verdict(err), a.isAccepted)
		}
		if err == nil && isTemplate {
			createRun(changed, fmt.Sprint("run-", i))
		}
	}

	awaitDecisions(t, s)
	err := approver.Patch(t.Context(), s.Get("control-reply"),
		client.RawPatch(types.MergePatchType, []byte(`{"spec":{"suspend":false}}`)))
	if err != nil {
		t.Fatal(err)
	}
	s.AwaitPhase("control", v1alpha1.PhaseCompleted)
	if got := agent.Ledger().Replies; len(got) != 1 || got[0].Job != "control" {
		t.Errorf("the agent accepted %+v; want only the reply that the approver resumed", got)
	}
	for _, d := range s.Delegations() {
		if d.Spec.Continues != nil && d.Spec.Attempted && d.Name != "control-reply" {
			t.Errorf("the operator attempted the reply %s", d.Name)
		}
	}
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
