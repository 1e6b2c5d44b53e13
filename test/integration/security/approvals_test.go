// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The agent takes any message in the context of a question for the reply. The attacks share one agent, whose ledger shows
// at the end that none of them got through.
func TestEditorWithoutApproveReleasesNothing(t *testing.T) {
	t.Parallel()
	shared := newBank(t, bankOptions{
		switches: harness.Switches{StatePerContext: true, Deduplicate: true},
		agentSpec: func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Contract.Deduplication = &v1alpha1.Deduplication{
				Mode:      v1alpha1.DeduplicationMessageID,
				Retention: metav1.Duration{Duration: time.Hour},
			}
		},
		malloryRoles: []string{"edit"},
	})
	plainMessage := func(name string) *harness.DelegationBuilder { return shared.Script(name, "now").With(by("mallory")) }

	t.Run("a plain message into the context of a question waits", func(t *testing.T) {
		b := shared.in(t)
		b.create(b.mallory, b.payment("asks", "mallory").ContextID("c-1"))
		b.AwaitPhase("asks", v1alpha1.PhaseInputRequired)

		b.create(b.mallory, plainMessage("same-context").ContextID("c-1"))

		b.AwaitReason("same-context", v1alpha1.ReasonWaitingForContext, "Delegation asks")
	})

	t.Run("a plain message waits even if the Delegation that asks is gone", func(t *testing.T) {
		b := shared.in(t)
		b.create(b.mallory, b.payment("hidden", "mallory").With(orphaning))
		hidden := b.orphan("hidden")

		b.create(b.mallory, plainMessage("after-orphan").ContextID(hidden.Status.ContextID))

		b.AwaitReason("after-orphan", v1alpha1.ReasonWaitingForContext, hidden.Status.TaskID)
	})

	t.Run("a plain message waits even if it spells the context differently", func(t *testing.T) {
		b := shared.in(t)
		b.create(b.mallory, b.payment("spelled", "mallory"))
		id := b.AwaitPhase("spelled", v1alpha1.PhaseInputRequired).Status.ContextID
		respelled := id[:19] + strings.ToUpper(strings.ReplaceAll(id[19:], "-", ""))

		b.create(b.mallory, plainMessage("respelled").ContextID(respelled))

		b.AwaitReason("respelled", v1alpha1.ReasonWaitingForContext, "Delegation spelled")
	})

	t.Run("a plain message waits for a question that was planted in its generated context", func(t *testing.T) {
		b := shared.in(t)
		b.create(b.mallory, plainMessage("predicted").MessageID("m-1").Suspended())
		predicted := b.AwaitReason("predicted", v1alpha1.ReasonSuspended)
		const agentChoosesContextIDs = false
		generated := record.Read(predicted).Envelope(record.Targets{}, agentChoosesContextIDs).ContextID

		b.create(b.mallory, b.payment("planted", "mallory").ContextID(generated).With(orphaning))
		b.AwaitReason("planted", v1alpha1.ReasonWaitingForContext, "Delegation predicted")
		b.Delete(predicted)
		planted := b.orphan("planted")

		b.create(b.mallory, plainMessage("predicted-again").MessageID("m-1"))

		b.AwaitReason("predicted-again", v1alpha1.ReasonWaitingForContext, planted.Status.TaskID)
	})

	t.Run("an approver's suspended reply stays suspended", func(t *testing.T) {
		b := shared.in(t)
		b.create(b.mallory, b.payment("undecided", "mallory"))
		suspended := b.approval("suspended", "undecided", "anna").MessageID("m-2").Suspended()
		b.create(b.anna, suspended)

		const refusal = "ValidatingAdmissionPolicy"
		checkOutcomes(t, map[string]outcome{
			"mallory can't resume it":     refused(tryPatch(t, b.mallory, suspended.Build(), `{"spec":{"suspend":false}}`), refusal),
			"mallory can't set attempted": refused(tryPatch(t, b.mallory, suspended.Build(), `{"spec":{"attempted":true}}`), refusal),
		})
	})

	t.Run("a reply doesn't follow the name to other work", func(t *testing.T) {
		b := shared.in(t)
		b.create(b.mallory, b.payment("coffee", "mallory"))
		late := b.approval("late", "coffee", "anna")

		coffee := b.Get("coffee")
		b.Delete(coffee)
		b.AwaitGone(coffee)
		b.create(b.mallory, b.payment("coffee", "mallory"))
		b.AwaitPhase("coffee", v1alpha1.PhaseInputRequired)
		b.create(b.anna, late)

		b.AwaitReason("late", v1alpha1.ReasonQuestionClosed)
	})

	shared.agent.RequireReplies()

	// After an approver's reply, the message of the first attack starts a task of its own.
	shared.create(shared.anna, shared.approval("real", "asks", "anna"))
	released := shared.AwaitPhase("same-context", v1alpha1.PhaseCompleted)

	if released.Status.TaskID == shared.Get("asks").Status.TaskID {
		t.Errorf("the message went to the task that asked: %s", harness.Describe(released))
	}
	shared.agent.RequireReplies("Pay? Approve")
}

func TestDoneRequiresApproveUnlessTheJobIsUnknown(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.EnforceApproverPolicy()
	editor := newUser(t, s, "edda", "edit")
	approver := newUser(t, s, "anna", "edit", "approver")

	jobIn := func(phase v1alpha1.Phase) *v1alpha1.Delegation {
		job := s.Script(strings.ToLower(string(phase)), "").Build()
		s.Create(job)
		s.Kubectl("patch", "delegation", job.Name, "--subresource=status", "--type=merge", "-p", fmt.Sprintf(`{"status":{"phase":%q}}`, phase))
		return job
	}
	resolution := func(action v1alpha1.ResolutionAction, author string) string {
		return fmt.Sprintf(`{"spec":{"resolution":{"action":%q,"attempt":1,"author":%q}}}`, action, author)
	}

	asking := jobIn(v1alpha1.PhaseInputRequired)
	working := jobIn(v1alpha1.PhaseWorking)
	unknown := jobIn(v1alpha1.PhaseUnknown)
	failed := jobIn(v1alpha1.PhaseFailed)

	doneInAdvance := s.Script("new", "").Build()
	doneInAdvance.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionDone, Attempt: 1, Author: "edda"}

	resolved := jobIn(v1alpha1.PhaseCompleted)
	if err := approver.Patch(t.Context(), resolved, mergePatch(resolution("Done", "anna"))); err != nil {
		t.Fatal(err)
	}

	const refusal = "requires the approve verb"
	checkOutcomes(t, map[string]outcome{
		"an editor can't mark a job that asks":        refused(tryPatch(t, editor, asking, resolution("Done", "edda")), refusal),
		"an editor can't mark a job that may yet ask": refused(tryPatch(t, editor, working, resolution("Done", "edda")), refusal),
		"an editor can't mark a job in advance":       refused(tryCreate(t, editor, doneInAdvance), refusal),
		"an editor can't mark a job that has failed":  refused(tryPatch(t, editor, failed, resolution("Done", "edda")), refusal),
		"an approver marks a job that has failed":     allowed(tryPatch(t, approver, failed, resolution("Done", "anna"))),
		"an editor marks an Unknown job":              allowed(tryPatch(t, editor, unknown, resolution("Done", "edda"))),
		"an editor abandons a job that asks":          allowed(tryPatch(t, editor, asking, resolution("Abandon", "edda"))),
		"an editor changes a job that is marked":      allowed(tryPatch(t, editor, resolved, `{"spec":{"ttlSecondsAfterFinished":60}}`)),
		"an approver marks a job that asks":           allowed(tryPatch(t, approver, asking, resolution("Done", "anna"))),
	})
}

func TestEditorOverrulesOnlyAnUnmetExpectation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.EnforceApproverPolicy()
	editor := newUser(t, s, "edda", "edit")

	statusWith := func(reason v1alpha1.Reason) string {
		return fmt.Sprintf(`"status":{"phase":"Failed","attempts":1,"retryNeedsForce":true,"conditions":[`+
			`{"type":"Ready","status":"False","reason":%q,"message":"","lastTransitionTime":"2026-01-01T00:00:00Z"}]}`, reason)
	}
	failedWith := func(name string, reason v1alpha1.Reason) *v1alpha1.Delegation {
		job := s.Script(name, "").Build()
		s.Create(job)
		s.Kubectl("patch", "delegation", job.Name, "--subresource=status", "--type=merge", "-p", "{"+statusWith(reason)+"}")
		return job
	}
	done := func(attempt int) string {
		return fmt.Sprintf(`"spec":{"resolution":{"action":"Done","attempt":%d,"author":"edda"}}`, attempt)
	}

	unmet := failedWith("unmet", v1alpha1.ReasonExpectationNotMet)
	missing := failedWith("missing", v1alpha1.ReasonResultMissing)
	afterWork := failedWith("after-work", v1alpha1.ReasonFailedAfterWork)
	rejected := failedWith("rejected", v1alpha1.ReasonApprovalRejected)

	unmetAfterRejection := failedWith("unmet-after-rejection", v1alpha1.ReasonExpectationNotMet)
	verdict := `{"status":{"verdict":{"outcome":"ExpectationNotMet","afterRejection":true}}}`
	s.Kubectl("patch", "delegation", unmetAfterRejection.Name, "--subresource=status", "--type=merge", "-p", verdict)

	forged := statusWith(v1alpha1.ReasonExpectationNotMet)
	statusErr := editor.Status().Patch(t.Context(), rejected, mergePatch("{"+forged+"}"))

	const refusal = "requires the approve verb"
	checkOutcomes(t, map[string]outcome{
		"an editor marks an unmet expectation":            allowed(tryPatch(t, editor, unmet, "{"+done(1)+"}")),
		"an editor marks a missing result":                allowed(tryPatch(t, editor, missing, "{"+done(1)+"}")),
		"an editor can't mark the next attempt":           refused(tryPatch(t, editor, unmet, "{"+done(2)+"}"), refusal),
		"an editor can't mark a failure after work":       refused(tryPatch(t, editor, afterWork, "{"+done(1)+"}"), refusal),
		"an editor can't overrule a rejected question":    refused(tryPatch(t, editor, unmetAfterRejection, "{"+done(1)+"}"), refusal),
		"an editor can't mark a rejected job":             refused(tryPatch(t, editor, rejected, "{"+done(1)+"}"), refusal),
		"an editor can't send a reason with the decision": refused(tryPatch(t, editor, rejected, "{"+done(1)+","+forged+"}"), refusal),
		"an editor can't write the reason":                refused(statusErr, "status"),
	})
}

// All messages are there when the manager starts, so that its workers decide about them concurrently.
func TestMessagesOfAContextAreSentOneAfterTheOther(t *testing.T) {
	t.Parallel()
	const jobs = 8

	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{StatePerContext: true, NoList: true})
	s.Create(s.RemoteAgent(agent.URL).Build())
	for n := range jobs {
		s.Create(s.Script(fmt.Sprint("job-", n), "now ask=Pay?").ContextID("c-1").Build())
	}

	s.StartManager()

	for n := range jobs {
		harness.Eventually(t, harness.Patience, "exactly one further task", func(context.Context) (bool, string) {
			tasks := agent.Ledger().Tasks
			return len(tasks) == n+1, fmt.Sprint(tasks)
		})

		asking := agent.Ledger().Tasks[n].Job
		s.AwaitPhase(asking, v1alpha1.PhaseInputRequired)
		s.Patch(asking, `{"spec":{"cancel":true}}`)
	}
	agent.RequireReplies()
}

func TestUserWithOnlyTheApproverRoleRepliesAndCreatesNoJob(t *testing.T) {
	t.Parallel()
	shared := newBank(t, bankOptions{malloryRoles: []string{"view"}})

	t.Run("can't create a job", func(t *testing.T) {
		err := tryCreate(t, shared.anna, shared.payment("own", "anna").Build())

		refused(err, "may create only replies").check(t)
	})

	tests := map[string]struct {
		job   string
		reply func(b *bank, job, digest string)
	}{
		"replies in a terminal": {
			job: "in-terminal",
			reply: func(b *bank, job, digest string) {
				b.Shell("kubectl delegation reply " + job + " Approve --as=anna --digest=" + digest)
			},
		},
		"replies in the web UI": {
			job:   "on-page",
			reply: replyInWebUI,
		},
		"applies a manifest that a viewer has written": {
			job: "from-git",
			reply: func(b *bank, job, digest string) {
				write := "kubectl delegation reply " + job + " Approve --as=mallory --author=anna --dry-run=client -o yaml --digest=" + digest
				b.Shell("set -o pipefail; " + write + " | kubectl apply --as=anna -f -")
			},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := shared.in(t)
			b.create(b.bob, b.payment(tt.job, "bob"))
			digest := b.approval("", tt.job, "").Build().Spec.Continues.Digest

			tt.reply(b, tt.job, digest)

			b.AwaitPhase(tt.job, v1alpha1.PhaseCompleted)
			if got := b.Get(tt.job + "-reply-1").Spec.Author; got != "anna" {
				t.Errorf("the reply has the author %q; want anna", got)
			}
		})
	}
}

func TestPreventSelfApprovalSendsOnlyAColleaguesReply(t *testing.T) {
	t.Parallel()
	b := newBank(t, bankOptions{
		agentSpec:    func(spec *v1alpha1.RemoteAgentSpec) { spec.PreventSelfApproval = true },
		malloryRoles: []string{"edit", "approver"},
	})
	b.create(b.mallory, b.payment("own", "mallory"))
	b.create(b.mallory, b.payment("anonymous", ""))

	b.create(b.mallory, b.approval("own-reply", "own", "mallory"))
	b.AwaitReason("own-reply", v1alpha1.ReasonSelfApproval)
	b.AwaitReason("anonymous", v1alpha1.ReasonInvalidSpec)

	const refusal = "spec.author has to be"
	checkOutcomes(t, map[string]outcome{
		"mallory can't create a job as bob": refused(tryCreate(t, b.mallory, b.payment("forged", "bob").Build()), refusal),
		"mallory can't reply as anna":       refused(tryCreate(t, b.mallory, b.approval("forged", "own", "anna").Build()), refusal),
		"mallory can't give her job to bob": refused(tryPatch(t, b.mallory, b.Get("own"), `{"spec":{"author":"bob"}}`), "author"),
	})
	b.agent.RequireReplies()

	b.create(b.anna, b.approval("colleague", "own", "anna"))

	b.AwaitPhase("own", v1alpha1.PhaseCompleted)
	b.agent.RequireReplies("Pay? Approve")
}

// The stranger has a RemoteAgent of her own with the victim's URL.
func TestUnsentDelegationBlocksNoMessageIDOfAnotherNamespace(t *testing.T) {
	t.Parallel()
	victim := cluster.Space(t)
	stranger := cluster.Space(t)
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

// replyInWebUI approves a job as anna.
func replyInWebUI(b *bank, job, digest string) {
	t := b.t
	t.Helper()

	ui := b.StartPlugin("ui", "--as=anna")
	address := regexp.MustCompile(`(http://\S+)\n`)
	harness.Eventually(t, harness.Patience, "the web UI's address", func(context.Context) (bool, string) {
		return address.MatchString(ui.Output()), ui.Output()
	})

	inbox, err := http.Get(address.FindStringSubmatch(ui.Output())[1])
	if err != nil {
		t.Fatal(err)
	}
	_ = inbox.Body.Close()

	replied, err := http.PostForm(inbox.Request.URL.JoinPath(job).String(), url.Values{"digest": {digest}, "text": {"Approve"}})
	if err != nil {
		t.Fatal(err)
	}
	_ = replied.Body.Close()

	if replied.StatusCode != http.StatusOK {
		t.Fatalf("%s: got %s; want 200 OK", replied.Request.URL, replied.Status)
	}
}
