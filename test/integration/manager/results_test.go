// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// resultAgent works on one task until finish is called. Then the task has the members that result returns.
type resultAgent struct {
	url    string
	finish func()
}

func startResultAgent(t *testing.T, result func() string) resultAgent {
	t.Helper()
	var isFinished atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call struct{ ID, Method string }
		if json.NewDecoder(r.Body).Decode(&call) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if call.Method == "ListTasks" {
			_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%q,"result":{"tasks":[]}}`, call.ID)
			return
		}
		task := `"status":{"state":"TASK_STATE_WORKING"}`
		if isFinished.Load() {
			task = result()
		}
		task = `{"id":"t-1","contextId":"c-1",` + task + `}`
		if call.Method == "SendMessage" {
			task = `{"task":` + task + `}`
		}
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%q,"result":%s}`, call.ID, task)
	}))
	t.Cleanup(server.Close)
	return resultAgent{url: server.URL, finish: func() { isFinished.Store(true) }}
}

// completedWith returns the members of a completed task with one artifact per part, which is named like its file.
func completedWith(parts ...string) func() string {
	return func() string {
		var artifacts []string
		for i, part := range parts {
			artifacts = append(artifacts, fmt.Sprintf(`{"artifactId":"a-%d","name":"part-%d","parts":[%s]}`, i, i, part))
		}
		return `"status":{"state":"TASK_STATE_COMPLETED"},"artifacts":[` + strings.Join(artifacts, ",") + `]`
	}
}

func textPart(n int) string {
	return fmt.Sprintf(`{"text":%q}`, strings.Repeat("all paid ", n/9+1)[:n])
}

func filePart(n int, letter string) string {
	content := base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter+"\x00", n/2)))
	return fmt.Sprintf(`{"raw":%q,"mediaType":"application/zip"}`, content)
}

func repeatPart(n int, part string) []string {
	var parts []string
	for range n {
		parts = append(parts, part)
	}
	return parts
}

func tinyContent(i int) []byte { return []byte{0, byte(i >> 8), byte(i)} }

// tinyFiles returns a completed task with n different files in one artifact.
func tinyFiles(n int) func() string {
	return func() string {
		var parts []string
		for i := range n {
			parts = append(parts, fmt.Sprintf(`{"raw":%q,"filename":"%d"}`, base64.StdEncoding.EncodeToString(tinyContent(i)), i))
		}
		return `"status":{"state":"TASK_STATE_COMPLETED"},"artifacts":[{"artifactId":"scans","parts":[` + strings.Join(parts, ",") + `]}]`
	}
}

// The operator stores each result or marks it as missing. The plugin checks each file against its digest.
func TestResults(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct {
		name   string
		result func() string
		// meanwhile happens while the agent works.
		meanwhile func(t *testing.T, s *harness.Space)
		managers  int
		// complete is how many results can be saved, missing how many are marked or aren't listed.
		complete, missing int
		// message is in status.omittedArtifacts.
		message string
	}{
		{name: "500 parts", result: completedWith(repeatPart(500, textPart(50))...), complete: 500},
		{name: "a part with metadata", result: completedWith(`{"text":"Paid.","metadata":{"cost":1}}`), complete: 2},
		{name: "1 MiB of text", result: completedWith(textPart(mib)), complete: 1},
		{name: "3 MiB of files", result: completedWith(filePart(mib, "a"), filePart(mib, "b"), filePart(mib, "c")), complete: 3},
		{
			name: "5 MiB of files",
			result: completedWith(filePart(mib, "a"), filePart(mib, "b"),
				filePart(mib, "c"), filePart(mib, "d"), filePart(mib, "e")),
			complete: 3,
			missing:  2,
			message:  "too large",
		},
		{name: "the final message", result: func() string {
			return `"status":{"state":"TASK_STATE_COMPLETED","message":{"messageId":"m","role":"ROLE_AGENT","parts":[` + textPart(300<<10) + `]}}`
		}, complete: 1},
		{
			name:      "a quota of no ConfigMap",
			result:    completedWith(textPart(10), textPart(50<<10), filePart(5<<10, "a")),
			meanwhile: limitConfigMaps(0),
			complete:  2,
			missing:   1,
			message:   "exceeded quota",
		},
		{
			name:      "a quota of one ConfigMap",
			result:    completedWith(textPart(10), filePart(600<<10, "a"), filePart(600<<10, "b")),
			meanwhile: limitConfigMaps(1),
			complete:  2,
			missing:   1,
			message:   "exceeded quota",
		},
		{name: "a policy against ConfigMaps", result: completedWith(textPart(10), filePart(600<<10, "a")), meanwhile: forbidConfigMaps,
			complete: 1, missing: 1, message: "an owner's label"},
		{name: "a namespace that is being deleted", result: completedWith(textPart(10), filePart(600<<10, "a")), meanwhile: deleteNamespace,
			complete: 1, missing: 1, message: "being terminated"},
		{name: "two managers", result: differing(), managers: 2, complete: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := startResultAgent(t, c.result)
			for range max(c.managers, 1) {
				s.StartManager()
			}
			s.Create(s.RemoteAgent(agent.url).Endpoint(agent.url).Build(), s.Delegation("d").Build())
			s.AwaitPhase("d", v1alpha1.PhaseWorking)
			if c.meanwhile != nil {
				c.meanwhile(t, s)
			}
			agent.finish()
			d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			dir := filepath.Join(t.TempDir(), "results")
			saved := s.Plugin("", "artifacts", "d", "--save", dir)
			files, err := os.ReadDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			omitted := v1alpha1.OmittedArtifacts{}
			if d.Status.OmittedArtifacts != nil {
				omitted = *d.Status.OmittedArtifacts
			}
			if len(files) != c.complete || int(omitted.Truncated)+int(omitted.Unlisted) != c.missing ||
				!strings.Contains(omitted.Message, c.message) {
				t.Errorf("%d files are saved, want %d; omitted: %+v, want %d\n%.2000s", len(files), c.complete, omitted, c.missing, saved.Stderr)
			}
			if c.missing == 0 {
				return
			}
			fetched := s.Plugin("", "artifacts", "d", "--from-agent", "--yes", "--save", dir, "--overwrite")
			if files, _ = os.ReadDir(dir); fetched.Code != 0 || len(files) != c.complete+c.missing {
				t.Errorf("%d files came from the agent, want %d: %+v", len(files), c.complete+c.missing, fetched)
			}
		})
	}
}

// The status lists the first parts and more.zip, which has all others. The plugin saves it like any other result.
func TestPartsThatTheStatusCannotListAreOneZipFile(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1001, 30_000} {
		t.Run(fmt.Sprint(n, " parts"), func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := startResultAgent(t, tinyFiles(n))
			agent.finish()
			s.StartManager()
			s.Create(s.RemoteAgent(agent.url).Endpoint(agent.url).Build(), s.Delegation("d").Build())
			got := s.AwaitPhase("d", v1alpha1.PhaseCompleted).Status
			listed := len(got.Artifacts) - 1
			if listed < 1 || got.Artifacts[listed].Name != "more.zip" || got.OmittedArtifacts != nil {
				t.Fatalf("%d entries, omitted: %+v; want some parts, more.zip, and nothing omitted", listed+1, got.OmittedArtifacts)
			}
			dir := t.TempDir()
			if saved := s.Plugin("", "artifacts", "d", "--save", dir); saved.Code != 0 {
				t.Fatalf("exit code %d: %.2000s", saved.Code, saved.Stderr)
			}
			archive, err := zip.OpenReader(filepath.Join(dir, "more.zip"))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = archive.Close() }()
			if listed+len(archive.File) != n {
				t.Errorf("%d parts are listed and %d are in more.zip; want %d together", listed, len(archive.File), n)
			}
			for i := range n {
				from := os.DirFS(dir)
				if i >= listed {
					from = archive
				}
				if content, err := fs.ReadFile(from, strconv.Itoa(i)); err != nil || !bytes.Equal(content, tinyContent(i)) {
					t.Fatalf("part %d is %q (%v); want %q", i, content, err, tinyContent(i))
				}
			}
		})
	}
}

// differing returns different results on each call.
func differing() func() string {
	var calls atomic.Int32
	return func() string {
		letter := string('a' + calls.Add(1)%26)
		return completedWith(filePart(700<<10, letter), filePart(600<<10, letter+letter), textPart(10))()
	}
}

// limitConfigMaps sets a quota of ConfigMaps.
func limitConfigMaps(limit int64) func(*testing.T, *harness.Space) {
	return func(_ *testing.T, s *harness.Space) { s.SetQuota("configmaps", limit, s.ConfigMap("probe", nil)) }
}

// forbidConfigMaps has a policy refuse ConfigMaps in a namespace, with the status that policies use by default: Invalid.
func forbidConfigMaps(t *testing.T, s *harness.Space) {
	t.Helper()
	enforcePolicy(t, s, "false", "configmaps")
}

// enforcePolicy has a policy check new objects in a namespace. The expression has to refuse an empty ConfigMap.
func enforcePolicy(t *testing.T, s *harness.Space, expression string, resources ...string) {
	t.Helper()
	policy := &admissionv1.ValidatingAdmissionPolicy{}
	policy.Name = "company-rule." + s.Namespace
	rule := admissionv1.NamedRuleWithOperations{}
	rule.Operations = []admissionv1.OperationType{admissionv1.Create}
	rule.APIGroups, rule.APIVersions, rule.Resources = []string{"*"}, []string{"*"}, resources
	policy.Spec.MatchConstraints = &admissionv1.MatchResources{ResourceRules: []admissionv1.NamedRuleWithOperations{rule}}
	policy.Spec.Validations = []admissionv1.Validation{{Expression: expression, Message: "no ConfigMaps without an owner's label"}}
	binding := &admissionv1.ValidatingAdmissionPolicyBinding{}
	binding.Name, binding.Spec.PolicyName = policy.Name, policy.Name
	binding.Spec.ValidationActions = []admissionv1.ValidationAction{admissionv1.Deny}
	binding.Spec.MatchResources = &admissionv1.MatchResources{NamespaceSelector: &metav1.LabelSelector{
		MatchLabels: map[string]string{corev1.LabelMetadataName: s.Namespace},
	}}
	s.Create(policy, binding)
	t.Cleanup(func() {
		for _, o := range []client.Object{binding, policy} {
			if err := s.Client.Delete(context.Background(), o); err != nil {
				t.Error(err)
			}
		}
	})
	probe := &corev1.ConfigMap{}
	probe.Namespace, probe.GenerateName = s.Namespace, "probe-"
	harness.Eventually(t, harness.Patience, "the policy to be in force", func(ctx context.Context) (bool, string) {
		err := s.Client.Create(ctx, probe.DeepCopy())
		return apierrors.IsInvalid(err), fmt.Sprint(err)
	})
}

// deleteNamespace leaves the namespace Terminating: no namespace controller runs.
func deleteNamespace(t *testing.T, s *harness.Space) {
	t.Helper()
	ns := &corev1.Namespace{}
	ns.Name = s.Namespace
	if err := s.Client.Delete(t.Context(), ns); err != nil {
		t.Fatal(err)
	}
	probe := &corev1.ConfigMap{}
	probe.Namespace, probe.GenerateName = s.Namespace, "probe-"
	harness.Eventually(t, harness.Patience, "the namespace to take nothing new", func(ctx context.Context) (bool, string) {
		err := s.Client.Create(ctx, probe.DeepCopy())
		return apierrors.IsForbidden(err), fmt.Sprint(err)
	})
}

// A result of 20 MiB ends a task over each binding. The manager needs memory for one such response at a time.
func TestLargeResults(t *testing.T) {
	t.Parallel()
	const (
		size = 20 << 20
		// patience is how long such a response may take on a busy machine.
		patience = 2 * time.Minute
		// maxGrowth is how much more memory the manager may take: about 120 MiB, and room for a late garbage collection.
		maxGrowth = 200 << 20
	)
	content := strings.Repeat("all paid ", size/9+1)[:size]
	complete := func(call *a2asrv.ExecutorContext) a2a.Event {
		task := a2a.NewSubmittedTask(call, call.Message)
		task.Status.State = a2a.TaskStateCompleted
		task.Artifacts = []*a2a.Artifact{
			{ID: "a", Name: "small", Parts: a2a.ContentParts{a2a.NewTextPart("al")}},
			{ID: "b", Name: "large", Parts: a2a.ContentParts{a2a.NewTextPart(content)}},
		}
		return task
	}
	s := cluster.Space(t)
	manager := s.StartManager()
	s.Create(s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerCompletedTask)).Build(), s.Delegation("first").Build())
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	before := manager.PeakMemory()
	for name, url := range map[string]string{
		"json-rpc": harness.StartInstantAgent(t, complete),
		"grpc":     harness.StartInstantGRPCAgent(t, complete),
	} {
		agent := s.RemoteAgent(url).AttemptTimeout(patience).Build()
		agent.Name = name
		s.Create(agent, s.Delegation(name).Agent(name).Build())
		got := s.AwaitWithin(patience, name, "to be completed", func(d *v1alpha1.Delegation) bool {
			return d.Status.Phase == v1alpha1.PhaseCompleted
		}).Status
		a := got.Artifacts
		if len(a) != 2 || a[0].Text != "al" || a[0].Truncated || !a[1].Truncated ||
			a[1].Size != size || !strings.HasPrefix(a[1].Text, "all paid ") {
			t.Errorf("%s: artifacts: %.500v", name, a)
		}
	}
	if grown := manager.PeakMemory() - before; grown > maxGrowth {
		t.Errorf("the manager grew by %d MiB", grown>>20)
	} else {
		t.Logf("the manager grew by %d MiB", grown>>20)
	}
}

// ConfigMaps that a manager stored before it crashed are deleted if they aren't needed. Those of others stay.
func TestUnusedConfigMapsAreDeleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	d := s.Delegation("d").Build()
	s.Create(s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerCompletedTask)).Build(), d)
	unused, foreign := s.ConfigMap("d-artifacts", map[string]string{"a": "b"}), s.ConfigMap("d-artifacts-2", map[string]string{"a": "b"})
	if err := controllerutil.SetControllerReference(d, unused, s.Client.Scheme()); err != nil {
		t.Fatal(err)
	}
	s.Create(unused, foreign)
	s.StartManager()
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	s.AwaitGone(unused)
	if err := s.Client.Get(t.Context(), client.ObjectKeyFromObject(foreign), foreign); err != nil {
		t.Errorf("the ConfigMap of somebody else: %v", err)
	}
}

// An agent may respond with a message instead of a task.
func TestDirectReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Message("ping", "ping").Build())
	if d := s.AwaitPhase("ping", v1alpha1.PhaseCompleted); d.Status.Result.Preview == "" || d.Status.TaskID != "" {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
}

func TestResultsExpire(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
	deleting := make(chan struct{})
	noteDeletion := sync.OnceFunc(func() { close(deleting) })
	first := s.StartManagerBehind(s.StartAPIProxy(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "/configmaps/") {
				noteDeletion()
				http.Error(w, "the test refuses it", http.StatusInternalServerError)
				return
			}
			next.ServeHTTP(w, r)
		})
	}))
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("sink", "").ResultOf("source").Suspended().Build())
	s.AwaitReason("sink", v1alpha1.ReasonSuspended)
	source := s.Script("source", "size=5000").MessageID("m").Build()
	source.Spec.Output.TTLSecondsAfterFinished = new(int32(0))
	s.Create(source)
	stored := *s.AwaitPhase("source", v1alpha1.PhaseCompleted).Status.FindArtifact("")

	// The results wait for the job that needs them.
	s.Remains("source", quietPeriod, "has its results", func(d *v1alpha1.Delegation) bool {
		return !d.Status.HasExpired() && d.Status.StoredBytes > 5000
	})
	s.Patch("sink", `{"spec":{"suspend":false}}`)
	s.AwaitPhase("sink", v1alpha1.PhaseCompleted)
	requireInput(t, agent, "sink", "result of m"+strings.Repeat("x", 5000))

	// The manager dies between the mark and the deletion. The next one deletes, even without the TTL.
	select {
	case <-deleting:
	case <-time.After(harness.Patience):
		t.Fatalf("the manager deletes no ConfigMap: %s", harness.Describe(s.Get("source")))
	}
	first.Kill()
	if !s.Get("source").Status.HasExpired() {
		t.Error("the manager deletes a ConfigMap before it has marked the result")
	}
	s.Patch("source", `{"spec":{"output":{"ttlSecondsAfterFinished":null}}}`)
	s.StartManager()
	d := s.Await("source", "to store nothing", func(d *v1alpha1.Delegation) bool { return d.Status.StoredBytes == 0 })
	if e := d.Status.FindArtifact(""); !e.Expired || e.Size != stored.Size || e.Digest != stored.Digest ||
		d.Status.Result.Preview != "" || d.Status.Phase != v1alpha1.PhaseCompleted {
		t.Errorf("the status after the expiry: %+v", d.Status)
	}
	if left := s.Kubectl("get", "configmaps", "-o", "name"); strings.Contains(left, stored.ConfigMapRef.Name) {
		t.Errorf("the ConfigMap is left: %s", left)
	}

	s.Create(s.Script("late", "").ResultOf("source").Build())
	s.AwaitReason("late", v1alpha1.ReasonRejected, "has expired", "Delegation source")
	for _, command := range []string{"get source", "describe source", "artifacts source", "artifacts source --show " + stored.Name} {
		if out := s.Plugin("", strings.Fields(command)...).Output; !strings.Contains(out, "expired") {
			t.Errorf("%s doesn't say that the result has expired:\n%s", command, out)
		}
	}
	agent.RequireTasks("source", "m")
}

// A restore may bring a ConfigMap after its Delegation, and brings it without an owner.
func TestJobWaitsForResultsThatAreRestoredLate(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("source", "size=5000").Build())
	source := s.AwaitPhase("source", v1alpha1.PhaseCompleted)
	cm := s.ConfigMap(source.Status.FindArtifact("").ConfigMapRef.Name, nil)
	if err := s.Client.Get(t.Context(), client.ObjectKeyFromObject(cm), cm); err != nil {
		t.Fatal(err)
	}
	s.Delete(cm)
	s.Create(s.Script("sink", "").ResultOf("source").Build())
	s.AwaitReason("sink", v1alpha1.ReasonWaitingForObjects, cm.Name)

	cm.UID, cm.ResourceVersion, cm.OwnerReferences = "", "", nil
	s.Create(cm)
	s.AwaitPhase("sink", v1alpha1.PhaseCompleted)
	s.Kubectl("wait", "configmap/"+cm.Name, "--for=jsonpath={.metadata.ownerReferences[0].uid}="+string(source.UID))
}

// breakConfigMaps has the API server call a webhook that is down for each new ConfigMap of a namespace.
func breakConfigMaps(t *testing.T, s *harness.Space) (repair func()) {
	hook := &admissionv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: s.Namespace},
		Webhooks: []admissionv1.ValidatingWebhook{{
			Name: "down.example.com", SideEffects: new(admissionv1.SideEffectClassNone), AdmissionReviewVersions: []string{"v1"},
			ClientConfig:      admissionv1.WebhookClientConfig{URL: new("https://127.0.0.1:1/")},
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: s.Namespace}},
			Rules: []admissionv1.RuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Create},
				Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"configmaps"}},
			}},
		}},
	}
	s.Create(hook)
	harness.Eventually(t, harness.Patience, "the webhook to be called", func(context.Context) (bool, string) {
		output, err := s.TryKubectl("create", "configmap", "probe", "--dry-run=server")
		return err != nil, output
	})
	return func() { s.Delete(hook) }
}

func TestResultsWaitForAWebhookThatIsDown(t *testing.T) {
	t.Parallel()
	s, start, requireUnharmed := startNeighbors(t)
	long := strings.Repeat("x", 3000) // too long for the status
	agent, forgetful := harness.StartScriptedAgent(t, harness.Switches{}), harness.StartScriptedAgent(t, harness.Switches{})
	once := harness.StartScriptedAgent(t, harness.Switches{ResultOnlyInResponse: true})
	direct := harness.StartInstantAgent(t, func(*a2asrv.ExecutorContext) a2a.Event {
		return a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(long))
	})
	repair := breakConfigMaps(t, s)
	deleted := s.Delegation("deleted").Agent("direct").Build()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.RemoteAgent(forgetful.URL).Named("forgetful").Build(),
		s.RemoteAgent(once.URL).Named("once").Build(), s.RemoteAgent(direct).Named("direct").Build(),
		s.Script("polled", "size=3000").Build(), s.Script("forgotten", "now size=3000").Agent("forgetful").Build(),
		s.Script("asks", "now ask=Pay? size=3000").Agent("once").Build(),
		s.Delegation("direct").Agent("direct").Build(), deleted)
	start()
	s.Create(s.Reply("reply", "asks", "Yes").Agent("once").Build())
	for name, hasTask := range map[string]bool{"polled": true, "forgotten": true, "reply": false, "direct": false, "deleted": false} {
		if d := s.AwaitReason(name, v1alpha1.ReasonResultsNotStored, "down.example.com"); (d.Status.TaskID != "") != hasTask {
			t.Errorf("%s has the task %q", name, d.Status.TaskID)
		}
	}
	requireUnharmed()
	s.Delete(deleted)
	s.AwaitGone(deleted)

	forgetful.Forget()
	s.Patch("forgotten", `{"spec":{"cancel":true}}`) // the task has ended, and the agent would only deny it
	s.Kubectl("patch", "remoteagent", "forgetful", "--type=merge",
		"-p", `{"spec":{"authentication":{"bearer":{"secretRef":{"name":"missing","key":"token"}}}}}`)
	s.AwaitAgentReason("forgetful", v1alpha1.ConditionReady, v1alpha1.ReasonWaitingForObjects)
	repair()

	for _, name := range []string{"polled", "forgotten", "asks", "direct"} {
		d := s.AwaitPhase(name, v1alpha1.PhaseCompleted)
		entries := d.Status.Artifacts
		if len(entries) == 0 || entries[0].Size < int64(len(long)) ||
			d.Status.OmittedArtifacts != nil || d.Status.Attempts != 1 {
			t.Errorf("%s has the results %+v after %d attempts", name, d.Status.Results, d.Status.Attempts)
		}
	}
	s.AwaitPhase("reply", v1alpha1.PhaseCompleted)
	once.RequireReplies("Pay? Yes")
}

func TestResultThatARestartLosesIsMarkedAsMissing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		task := map[string]any{"id": "t-1", "status": map[string]any{"state": "TASK_STATE_COMPLETED"}}
		if call.Method != "SendMessage" {
			return harness.RPCResponse{Result: task}
		}
		task["artifacts"] = []any{map[string]any{"artifactId": "a", "parts": []any{map[string]any{"text": strings.Repeat("x", 3000)}}}}
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	})
	breakConfigMaps(t, s)
	s.Create(s.RemoteAgent(agent).Endpoint(agent).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(), s.Delegation("once").Build())
	manager := s.StartManager()
	s.AwaitReason("once", v1alpha1.ReasonResultsNotStored)
	manager.Kill()
	s.StartManager()
	if d := s.AwaitPhase("once", v1alpha1.PhaseCompleted); d.Status.OmittedArtifacts == nil {
		t.Errorf("the status doesn't say that the result is missing: %+v", d.Status)
	}
}

// LangGraph's Agent Server shows the question and the result only in its responses to messages. A poll has no artifacts,
// and says the same sentence about each completed task.
func TestJobKeepsTheResultThatOnlyTheResponseToItsReplyHas(t *testing.T) {
	t.Parallel()
	const result = "Invoice 4711 is paid"
	s := cluster.Space(t)
	var messages atomic.Int32
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		status := map[string]any{"state": v1alpha1.TaskStateInputRequired}
		task := map[string]any{"id": "run-1", "contextId": "thread-1", "status": status}
		if call.Method != harness.SendMessage {
			if messages.Load() > 1 {
				status["state"] = v1alpha1.TaskStateCompleted
				status["message"] = map[string]any{
					"messageId": rand.Text(), "role": "ROLE_AGENT", "parts": []any{map[string]any{"text": "The task has succeeded"}},
				}
			}
			return harness.RPCResponse{Result: task}
		}
		part := map[string]any{"data": map[string]any{"value": "Pay invoice 4711?"}}
		if messages.Add(1) > 1 {
			status["state"], part = v1alpha1.TaskStateCompleted, map[string]any{"text": result}
			time.Sleep(time.Second) // so that a poll sees the end before this response arrives
		}
		status["timestamp"] = time.Now().UTC()
		task["artifacts"] = []any{map[string]any{"artifactId": rand.Text(), "parts": []any{part}}}
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	})
	ra := s.RemoteAgent("").Endpoint(url).Poll(200*time.Millisecond, 200*time.Millisecond).Build()
	ra.Spec.Contract.ContextID = "Server"
	s.Create(ra, s.Delegation("pay").Build())
	s.StartManager()
	s.AwaitPhase("pay", v1alpha1.PhaseInputRequired)
	s.Create(s.Reply("approve", "pay", "Yes").Build())
	s.AwaitPhase("approve", v1alpha1.PhaseCompleted)
	requireResult(t, s, "pay", result)
}

func TestPollsWithoutArtifactsKeepTheResultFromTheResponseToAReply(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{ResultOnlyInResponse: true})
	s.Create(s.Script("pay", "hold ask=Pay?").MessageID("m").Build())
	agent.Release("pay")
	s.Create(s.Reply("approve", "pay", "Yes").Build())
	if reply := s.AwaitPhase("approve", v1alpha1.PhaseCompleted); reply.Status.State != v1alpha1.TaskStateWorking {
		t.Fatalf("the response to the reply had the state %s; want a task that works", reply.Status.State)
	}
	agent.Release("pay")
	requireResult(t, s, "pay", "result of m")
}
