// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
)

// bank is a namespace with all policies, a manager, and an agent that asks before it pays. Bob is an editor, Anna an approver, and
// Mallory has the roles that a test gives her.
type bank struct {
	*harness.Space
	t                  *testing.T
	agent              *harness.ScriptedAgent
	manager            *harness.Process
	bob, anna, mallory client.Client
}

func newBank(t *testing.T, switches harness.Switches, change func(*v1alpha1.RemoteAgentSpec), roles ...string) *bank {
	t.Helper()
	s := cluster.Space(t)
	s.EnforceApproverPolicy()
	b := &bank{Space: s, t: t, agent: harness.StartScriptedAgent(t, switches), manager: s.StartManager()}
	b.bob, b.anna, b.mallory = newUser(t, s, "bob", "edit"), newUser(t, s, "anna", "approver"), newUser(t, s, "mallory", roles...)
	s.Create(s.RemoteAgent(b.agent.URL).With(change).Build())
	return b
}

func orphaning(spec *v1alpha1.DelegationSpec) { spec.DeletionPolicy = v1alpha1.DeletionOrphan }

// payment is a job whose task asks "Pay?".
func (b *bank) payment(name, author string) *harness.DelegationBuilder {
	return b.Script(name, "now ask=Pay?").With(by(author))
}

// approval is a reply to the question that a job asks now.
func (b *bank) approval(name, job, author string) *harness.DelegationBuilder {
	return b.Reply(name, job, "Approve").With(by(author))
}

func (b *bank) create(user client.Client, d *harness.DelegationBuilder) {
	b.t.Helper()
	if err := user.Create(b.t.Context(), d.Build()); err != nil {
		b.t.Fatal(err)
	}
}

// orphan deletes a job of Mallory that asks, and leaves its task at the agent. An approver has the garbage collector do that.
func (b *bank) orphan(job string) *v1alpha1.Delegation {
	b.t.Helper()
	d := b.AwaitPhase(job, v1alpha1.PhaseInputRequired)
	b.Delete(d)
	b.AwaitGone(d)
	return d
}

func TestEditorWithoutApproveReleasesNothing(t *testing.T) {
	t.Parallel()
	b := newBank(t, harness.Switches{StatePerContext: true, Deduplicate: true},
		func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Contract.Deduplication = &v1alpha1.Deduplication{
				Mode:      v1alpha1.DeduplicationMessageID,
				Retention: metav1.Duration{Duration: time.Hour},
			}
		}, "edit")
	plainApproval := func(name string) *harness.DelegationBuilder { return b.Script(name, "now").With(by("mallory")) }

	t.Log("a plain message into the context of a question waits")
	b.create(b.mallory, b.payment("asks", "mallory").ContextID("c-1"))
	b.AwaitPhase("asks", v1alpha1.PhaseInputRequired)
	b.create(b.mallory, plainApproval("same-context").ContextID("c-1"))
	b.AwaitReason("same-context", v1alpha1.ReasonWaitingForContext, "Delegation asks")

	t.Log("it also waits if the Delegation that asks is gone")
	b.create(b.mallory, b.payment("hidden", "mallory").With(orphaning))
	hidden := b.orphan("hidden")
	b.create(b.mallory, plainApproval("after-orphan").ContextID(hidden.Status.ContextID))
	b.AwaitReason("after-orphan", v1alpha1.ReasonWaitingForContext, hidden.Status.TaskID)

	t.Log("and if it spells the context in another way")
	b.create(b.mallory, b.payment("spelled", "mallory"))
	id := b.AwaitPhase("spelled", v1alpha1.PhaseInputRequired).Status.ContextID
	b.create(b.mallory, plainApproval("respelled").ContextID(id[:19]+strings.ToUpper(strings.ReplaceAll(id[19:], "-", ""))))
	b.AwaitReason("respelled", v1alpha1.ReasonWaitingForContext, "Delegation spelled")

	t.Log("and if the question was planted in the context that the operator generates for the message")
	b.create(b.mallory, plainApproval("predicted").MessageID("m-1").Suspended())
	predicted := b.AwaitReason("predicted", v1alpha1.ReasonSuspended)
	generated := record.Read(predicted).Envelope(record.Targets{}, false).ContextID
	b.create(b.mallory, b.payment("planted", "mallory").ContextID(generated).With(orphaning))
	b.AwaitReason("planted", v1alpha1.ReasonWaitingForContext, "Delegation predicted")
	b.Delete(predicted)
	planted := b.orphan("planted")
	b.create(b.mallory, plainApproval("predicted-again").MessageID("m-1"))
	b.AwaitReason("predicted-again", v1alpha1.ReasonWaitingForContext, planted.Status.TaskID)

	t.Log("an approver's suspended reply stays suspended")
	b.create(b.mallory, b.payment("undecided", "mallory"))
	suspended := b.approval("suspended", "undecided", "anna").MessageID("m-2").Suspended()
	b.create(b.anna, suspended)
	requireOutcomes(t, map[string]outcome{
		"resume":        {tryPatch(t, b.mallory, suspended.Build(), `{"spec":{"suspend":false}}`), "ValidatingAdmissionPolicy"},
		"set attempted": {tryPatch(t, b.mallory, suspended.Build(), `{"spec":{"attempted":true}}`), "ValidatingAdmissionPolicy"},
	})

	t.Log("a reply doesn't follow the name to other work")
	b.create(b.mallory, b.payment("coffee", "mallory"))
	late := b.approval("late", "coffee", "anna")
	coffee := b.Get("coffee")
	b.Delete(coffee)
	b.AwaitGone(coffee)
	b.create(b.mallory, b.payment("coffee", "mallory"))
	b.AwaitPhase("coffee", v1alpha1.PhaseInputRequired)
	b.create(b.anna, late)
	b.AwaitReason("late", v1alpha1.ReasonQuestionClosed)
	b.agent.RequireReplies()

	t.Log("after an approver's reply, the waiting message starts a task of its own")
	b.create(b.anna, b.approval("real", "asks", "anna"))
	if d := b.AwaitPhase("same-context", v1alpha1.PhaseCompleted); d.Status.TaskID == b.Get("asks").Status.TaskID {
		t.Errorf("the message went to the task that asked: %s", harness.Describe(d))
	}
	b.agent.RequireReplies("Pay? Approve")
}

func TestDoneRequiresApproveUnlessTheJobIsUnknown(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.EnforceApproverPolicy()
	editor, approvingEditor := newUser(t, s, "edda", "edit"), newUser(t, s, "anna", "edit", "approver")

	jobIn := func(phase v1alpha1.Phase) *v1alpha1.Delegation {
		job := s.Script(strings.ToLower(string(phase)), "").Build()
		s.Create(job)
		s.Kubectl("patch", "delegation", job.Name, "--subresource=status", "--type=merge", "-p", fmt.Sprintf(`{"status":{"phase":%q}}`, phase))
		return job
	}
	resolution := func(action v1alpha1.ResolutionAction, author string) string {
		return fmt.Sprintf(`{"spec":{"resolution":{"action":%q,"attempt":1,"author":%q}}}`, action, author)
	}

	asking, working, unknown := jobIn(v1alpha1.PhaseInputRequired), jobIn(v1alpha1.PhaseWorking), jobIn(v1alpha1.PhaseUnknown)
	doneInAdvance := s.Script("new", "").Build()
	doneInAdvance.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionDone, Attempt: 1, Author: "edda"}
	resolved := jobIn(v1alpha1.PhaseCompleted)
	markDone := client.RawPatch(types.MergePatchType, []byte(resolution("Done", "anna")))
	if err := approvingEditor.Patch(t.Context(), resolved, markDone); err != nil {
		t.Fatal(err)
	}

	const refusal = "requires the approve verb"
	requireOutcomes(t, map[string]outcome{
		"an editor can't mark a job that asks":        {tryPatch(t, editor, asking, resolution("Done", "edda")), refusal},
		"an editor can't mark a job that may yet ask": {tryPatch(t, editor, working, resolution("Done", "edda")), refusal},
		"an editor can't mark a job in advance":       {tryCreate(t, editor, doneInAdvance), refusal},
		"an editor marks an Unknown job":              {tryPatch(t, editor, unknown, resolution("Done", "edda")), ""},
		"an editor abandons a job that asks":          {tryPatch(t, editor, asking, resolution("Abandon", "edda")), ""},
		"an editor changes a job that is marked":      {tryPatch(t, editor, resolved, `{"spec":{"ttlSecondsAfterFinished":60}}`), ""},
		"an approver marks a job that asks":           {tryPatch(t, approvingEditor, asking, resolution("Done", "anna")), ""},
	})
}

// All messages are there when the manager starts, so that its workers decide about them concurrently.
func TestMessagesOfAContextAreSentOneAfterTheOther(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{StatePerContext: true, NoList: true})
	s.Create(s.RemoteAgent(agent.URL).Build())
	const jobs = 8
	for n := range jobs {
		s.Create(s.Script(fmt.Sprint("job-", n), "now ask=Pay?").ContextID("c-1").Build())
	}
	s.StartManager()
	for n := range jobs {
		harness.Eventually(t, harness.Patience, "exactly one further task", func(context.Context) (bool, string) {
			return len(agent.Ledger().Tasks) == n+1, fmt.Sprint(agent.Ledger().Tasks)
		})
		asking := agent.Ledger().Tasks[n].Job
		s.AwaitPhase(asking, v1alpha1.PhaseInputRequired)
		s.Patch(asking, `{"spec":{"cancel":true}}`)
	}
	agent.RequireReplies()
}

func TestUserWithOnlyTheApproverRoleRepliesAndCreatesNoJob(t *testing.T) {
	t.Parallel()
	b := newBank(t, harness.Switches{}, func(*v1alpha1.RemoteAgentSpec) {}, "view")
	requireOutcomes(t, map[string]outcome{
		"a job": {tryCreate(t, b.anna, b.payment("own", "anna").Build()), "may create only replies"},
	})
	digestOf := func(job string) string {
		b.create(b.bob, b.payment(job, "bob"))
		return b.approval("", job, "").Build().Spec.Continues.Digest
	}

	b.Shell("kubectl delegation reply in-terminal Approve --as=anna --digest=" + digestOf("in-terminal"))

	form := url.Values{"digest": {digestOf("on-page")}, "text": {"Approve"}}
	page, address := b.StartPlugin("ui", "--as=anna"), regexp.MustCompile(`(http://\S+)\n`)
	harness.Eventually(t, harness.Patience, "the web UI's address", func(context.Context) (bool, string) {
		return address.MatchString(page.Output()), page.Output()
	})
	inbox, err := http.Get(address.FindStringSubmatch(page.Output())[1])
	if err != nil {
		t.Fatal(err)
	}
	_ = inbox.Body.Close()
	replied, err := http.PostForm(inbox.Request.URL.JoinPath("on-page").String(), form)
	if err != nil {
		t.Fatal(err)
	}
	_ = replied.Body.Close()
	if replied.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", replied.Request.URL, replied.Status)
	}

	t.Log("a viewer writes the manifest, as for a commit, and the approver's account applies it")
	b.Shell("set -o pipefail; kubectl delegation reply from-git Approve --as=mallory --author=anna --dry-run=client -o yaml --digest=" +
		digestOf("from-git") + " | kubectl apply --as=anna -f -")

	for _, job := range []string{"in-terminal", "on-page", "from-git"} {
		b.AwaitPhase(job, v1alpha1.PhaseCompleted)
		if author := b.Get(job + "-reply-1").Spec.Author; author != "anna" {
			t.Errorf("the reply to %s has the author %q", job, author)
		}
	}
}

func TestPreventSelfApprovalSendsOnlyAColleaguesReply(t *testing.T) {
	t.Parallel()
	b := newBank(t, harness.Switches{}, func(spec *v1alpha1.RemoteAgentSpec) { spec.PreventSelfApproval = true }, "edit", "approver")
	b.create(b.mallory, b.payment("own", "mallory"))
	b.create(b.mallory, b.payment("anonymous", ""))
	for _, job := range []string{"own", "anonymous"} {
		b.create(b.mallory, b.approval(job+"-reply", job, "mallory"))
		b.AwaitReason(job+"-reply", v1alpha1.ReasonSelfApproval)
	}
	requireOutcomes(t, map[string]outcome{
		"a job in bob's name":    {tryCreate(t, b.mallory, b.payment("forged", "bob").Build()), "spec.author has to be"},
		"a reply in anna's name": {tryCreate(t, b.mallory, b.approval("forged", "own", "anna").Build()), "spec.author has to be"},
		"giving her job to bob":  {tryPatch(t, b.mallory, b.Get("own"), `{"spec":{"author":"bob"}}`), "author"},
	})
	b.agent.RequireReplies()

	b.create(b.anna, b.approval("colleague", "own", "anna"))
	b.AwaitPhase("own", v1alpha1.PhaseCompleted)
	b.agent.RequireReplies("Pay? Approve")
}

func TestDecisionsOutliveTheirObjects(t *testing.T) {
	t.Parallel()
	b := newBank(t, harness.Switches{NoList: true, DropResponses: true}, func(spec *v1alpha1.RemoteAgentSpec) {
		spec.Contract.TaskLookup.Mode, spec.Delivery.AttemptTimeout.Duration = v1alpha1.LookupNone, 5*time.Second
	}, "edit", "view", "approver")
	b.create(b.bob, b.Script("job", "now fail=2 ask=Pay?").With(by("bob")))
	b.AwaitPhase("job", v1alpha1.PhaseUnknown)
	b.agent.Set(harness.Switches{})
	b.Shell("kubectl delegation resolve job --resend")
	b.AwaitPhase("job", v1alpha1.PhaseFailed)
	b.Shell("kubectl delegation retry job")
	stale := b.approval("stale", "job", "mallory").With(func(spec *v1alpha1.DelegationSpec) { spec.Continues.Digest = harness.AnyDigest })
	b.create(b.mallory, stale)
	b.AwaitPhase("stale", v1alpha1.PhaseRejected)
	b.create(b.anna, b.approval("approval", "job", "anna"))
	job := b.AwaitPhase("job", v1alpha1.PhaseCompleted)
	b.Kubectl("delete", "delegations", "--all", "--as=mallory")

	admin := job.Status.Delivery.Resolution.Author
	want := []map[string]any{
		{"decision": "resolution", "author": admin, "delegation": "job", "action": "Resend"},
		{"decision": "retry", "author": admin, "delegation": "job", "force": false},
		{"decision": "reply", "author": "mallory", "delegation": "stale", "outcome": "QuestionClosed"},
		{
			"decision":       "reply",
			"author":         "anna",
			"delegation":     "approval",
			"outcome":        "Sent",
			"job":            "job",
			"jobAuthor":      "bob",
			"taskId":         job.Status.TaskID,
			"question":       "Pay?",
			"questionDigest": job.Status.Questions[0].Digest,
			"reply":          `{"parts":[{"text":"Approve"}]}`,
		},
	}
	var got []map[string]any
	for line := range strings.Lines(b.manager.Output()) {
		var entry map[string]any
		if json.Unmarshal([]byte(line), &entry) == nil && entry["msg"] == "decision" {
			got = append(got, entry)
		}
	}
	isExpected := func(got, want map[string]any) bool {
		_, err := time.Parse(time.RFC3339, fmt.Sprint(got["decidedAt"]))
		return err == nil && !slices.ContainsFunc(slices.Collect(maps.Keys(want)), func(key string) bool { return got[key] != want[key] })
	}
	if admin == "" || !slices.EqualFunc(got, want, isExpected) {
		t.Errorf("the log has the decisions\n%v\nwant\n%v", got, want)
	}

	t.Run("the command of the documentation lists the approval", func(t *testing.T) {
		_, err := exec.LookPath("jq")
		need.Installed(t, err)
		page, err := os.ReadFile(harness.Root(t) + "/docs/security.md")
		log := filepath.Join(t.TempDir(), "manager.log")
		if err := errors.Join(err, os.WriteFile(log, []byte(b.manager.Output()), 0o600)); err != nil {
			t.Fatal(err)
		}
		command := regexp.MustCompile(`(?s)jq -R .*? manager.log`).FindString(string(page))
		month := fmt.Sprint(got[len(got)-1]["time"])[:len("2026-09")]
		out := b.In(t).Shell(strings.NewReplacer("2026-09", month, "manager.log", log).Replace(command))
		if !strings.Contains(out, `"author": "anna"`) || !strings.Contains(out, `"question": "Pay?"`) || strings.Contains(out, "mallory") {
			t.Errorf("the command prints %s", out)
		}
	})
}

// Each manager hangs in the request that carries a decision out, and is killed there.
func TestDecisionsAreLoggedBeforeTheyTakeEffectAtAnyLogLevel(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{NoList: true})
	relay, api := harness.StartRelay(t, agent.URL, nil), s.StartAPIProxy()
	startManager := func() *harness.Process { return s.StartManagerBehind(api, "--log-level=error") }
	manager := startManager()
	requireLogged := func(decision string, hangs <-chan struct{}, command string) {
		t.Helper()
		s.Shell(command)
		harness.AwaitClosed(t, hangs, "the manager to carry out the "+decision)
		manager.Kill()
		if !strings.Contains(manager.Output(), `"decision":"`+decision+`"`) {
			t.Errorf("the log doesn't have the %s:\n%s", decision, manager.Output())
		}
		manager = startManager()
	}
	relay.LoseAnswers(1)
	s.Create(s.RemoteAgent("").Endpoint(relay.URL).Lookup(v1alpha1.LookupNone, 0).AttemptTimeout(5*time.Second).Build(),
		s.Script("job", "now fail=2 ask=Pay?").Build())

	s.AwaitPhase("job", v1alpha1.PhaseUnknown)
	requireLogged("resolution", api.KeepBack(harness.AmendDelegation), "kubectl delegation resolve job --resend --wait=false")
	s.AwaitPhase("job", v1alpha1.PhaseFailed)
	requireLogged("retry", api.KeepBack(harness.AmendDelegation), "kubectl delegation retry job")
	s.Await("job", "to ask", func(d *v1alpha1.Delegation) bool { return d.Status.OpenQuestion() != nil })
	requireLogged("reply", relay.Hold().Arrived, "kubectl delegation reply job Approve")
}

// The stranger has a RemoteAgent of her own with the victim's URL.
func TestUnsentDelegationBlocksNoMessageIDOfAnotherNamespace(t *testing.T) {
	t.Parallel()
	victim, stranger := cluster.Space(t), cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	victim.StartManager("--namespaces", victim.Namespace+","+stranger.Namespace)
	stranger.Create(
		stranger.RemoteAgent(agent.URL).Build(),
		stranger.Script("squat", "").MessageID("october").ContextID("books").Suspended().Build(),
	)
	stranger.AwaitReason("squat", v1alpha1.ReasonSuspended)
	victim.Create(victim.RemoteAgent(agent.URL).Build(), victim.Script("work", "").MessageID("october").ContextID("books").Build())
	victim.AwaitPhase("work", v1alpha1.PhaseCompleted)

	stranger.Patch("squat", `{"spec":{"suspend":false}}`)
	stranger.AwaitReason("squat", v1alpha1.ReasonMessageIDInUse)
	agent.RequireTasks("squat")
}
