// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

var update = flag.Bool("update", false, "write the golden files")

// here is a prompt in the namespace of the Delegations.
var here = state.Prompt{Namespace: "books"}

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", path, diff)
	}
}

func TestDescribe(t *testing.T) {
	asks := delegation("q", "Reconcile").phase(v1alpha1.PhaseInputRequired, "InputRequired", "").with(func(s *v1alpha1.DelegationStatus) {
		s.TaskID, s.Question = "t-1", "Approve?\nAnswer approve."
		s.Questions = []v1alpha1.Question{{Number: 1, Time: metav1.NewTime(noon), Preview: s.Question, Digest: "0123456789abcdef"}}
	})
	for _, c := range []struct {
		name string
		of   string
		all  []*v1alpha1.Delegation
	}{
		{"asks", "q", all(asks)},
		{
			"unknown",
			"x",
			all(delegation("x", "Hello").
				phase(v1alpha1.PhaseUnknown, "OutcomeUnknown", "message m-1 may have been accepted")),
		},
		{
			"waits",
			"a",
			all(asks, delegation("a", "Approve").continues("q").later(time.Second).
				phase(v1alpha1.PhasePending, "WaitingForDelegation", "b has the question"),
				delegation("b", "Reject").continues("q").later(2*time.Second).phase(v1alpha1.PhaseSending, "Sending", "")),
		},
		{
			"two-targets",
			"r",
			all(delegation("one", "1").phase(v1alpha1.PhaseCompleted, "Completed", ""),
				delegation("two", "2").phase(v1alpha1.PhaseFailed, "Failed", ""),
				delegation("r", "Merge them").refines("one", "two").
					phase(v1alpha1.PhasePending, "WaitingForDelegation", "waits for two")),
		},
		{"missing-target", "r", all(delegation("r", "More").refines("gone").phase(v1alpha1.PhasePending, "ObjectNotFound", "gone is not there"))},
		{"receipt", "x", all(delegation("x", "Hello").phase(v1alpha1.PhaseCompleted, "Completed", "").
			with(func(s *v1alpha1.DelegationStatus) { s.RecoveredBy = v1alpha1.RecoveredByReceipt }))},
		{"circle", "a", all(delegation("a", "1").continues("b"), delegation("b", "2").continues("a"))},
		{"results", "x", all(delegation("x", "Hello").phase(v1alpha1.PhaseCompleted, "Completed", "").with(func(s *v1alpha1.DelegationStatus) {
			at := func(seconds time.Duration) *metav1.Time { return new(metav1.NewTime(noon.Add(seconds * time.Second))) }
			s.Delivery.Retry, s.RetryHistory = 2, []v1alpha1.RetryRecord{
				{Reason: "Undelivered", Time: *at(10)}, {Reason: "Failed", TaskID: "t-0", Message: "CRM returned 504", Time: *at(40)},
			}
			s.Delivery.FirstAttemptTime, s.CompletionTime = at(41), at(95)
			s.TaskMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"cost": "$0.04", "usage": {"tokens": 1200}}`)}
			s.Attempts, s.RecoveredBy, s.Delivery.Duplicates = 4, v1alpha1.RecoveredByLookup, []v1alpha1.DuplicateTask{{TaskID: "t-2"}}
			s.Artifacts = []v1alpha1.ArtifactStatus{
				{Name: "a.txt", Text: "a", Size: 1},
				{Name: "b.pdf", URL: "https://x"},
				{Name: "c", Size: 3 << 20, Truncated: true},
			}
		}))},
	} {
		t.Run(c.name, func(t *testing.T) { golden(t, "describe-"+c.name, describe(c.all, c.of, 80)) })
	}
}

func TestOrderOfATreeDoesNotDependOnSeconds(t *testing.T) {
	want := []string{"x", "x-reply-9", "x-reply-10", "x-refine-1"}
	for _, pause := range []time.Duration{0, time.Second} {
		var got []string
		for _, n := range Conversation(all(delegation("x-refine-1", "").refines("x").later(3*pause), delegation("x", ""),
			delegation("x-reply-10", "").continues("x").later(2*pause), delegation("x-reply-9", "").continues("x").later(pause)), "x") {
			got = append(got, n.Name)
		}
		if !cmp.Equal(got, want) {
			t.Errorf("created %s apart: %q, want %q", pause, got, want)
		}
	}
}

// The first reply is deleted, and Mallory has taken the name of the second. The spec names her for both decisions.
func TestDescribeShowsTheAuthorsThatTheOperatorRecorded(t *testing.T) {
	at := metav1.NewTime(noon)
	job := delegation("x", "Pay").phase(v1alpha1.PhaseInputRequired, "InputRequired", "").with(func(s *v1alpha1.DelegationStatus) {
		s.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAdopt, TaskID: "t-1", Attempt: 2, Author: "carl", Time: at}
		s.Question, s.Questions = "Pay 900?", []v1alpha1.Question{
			{
				Number:  1,
				Time:    at,
				Preview: "Pay 5?",
				Reply:   &v1alpha1.Reply{Name: "x-reply-1", UID: "1", Author: "anna", Preview: strings.Repeat("да", 64), Time: &at},
			},
			{Number: 2, Time: at, Preview: "Pay 900?", Reply: &v1alpha1.Reply{Name: "x-reply-2", UID: "2", Author: "ben", Preview: "no", Time: &at}},
		}
	})
	job.d.Spec.Resolution = &v1alpha1.Resolution{Author: "mallory"}
	job.d.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, Author: "mallory"}
	retry := record.Retry{Number: 1, Started: noon, Requested: true, Request: 1, Author: "dora"}
	if err := record.SetJournal(&job.d, record.Journal{Retry: retry}); err != nil {
		t.Fatal(err)
	}
	later := delegation("x-reply-2", "yes").continues("x")
	later.d.Spec.Author = "mallory"
	golden(t, "describe-record", describe(all(job, later), "x", 0))
}

func TestListHasNoGoodWordForABadState(t *testing.T) {
	queued := func(name string) *builder {
		return delegation(name, "").phase(v1alpha1.PhasePending, "Queued", "the job is queued")
	}
	list := all(
		delegation("big", "").phase(v1alpha1.PhaseCompleted, "ResultMissing", "result incomplete: it is too large").
			with(func(s *v1alpha1.DelegationStatus) { s.Result.Preview = "Chapter 1" }),
		delegation("late", "").phase(v1alpha1.PhaseFailed, "DeadlineExceeded", "the job has passed its deadline"),
		delegation("held", "").phase(v1alpha1.PhasePending, "Suspended", "spec.suspend holds the message back"),
		queued("urgent").later(time.Second), queued("batch-1"), queued("batch-2"), delegation("unseen", ""),
	)
	golden(t, "list", List(list, ListOptions{JobsAhead: state.JobsAhead(list), Now: noon.Add(time.Minute)}))
}

func TestRevealMarksWhatAReaderWouldNotSee(t *testing.T) {
	for text, want := range map[string]string{
		"a\tb\r\nc":                "a\tb\nc",
		"pay 900\rpay 5\x1b[K":     "pay 900␍pay 5␛[K",
		"AC\u200bME\u202e\u009b":   "AC⟨U+200B⟩ME⟨U+202E⟩⟨U+009B⟩",
		"ok\U000e0041\u3164\u200d": "ok⟨U+E0041⟩⟨U+3164⟩⟨U+200D⟩",
		"⚠\ufe0f می\u200cرود":      "⚠\ufe0f می\u200cرود",
		"⚠\ufe0f\ufe0f\U000e0100":  "⚠\ufe0f⟨U+FE0F⟩⟨U+E0100⟩",
		"\xff":                     "\ufffd",
	} {
		if got := Reveal(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}

func describe(list []*v1alpha1.Delegation, name string, width int) string {
	return Describe(here, state.MapByName(list)[name], list, width, noon)
}

func TestTextFitsTheTerminal(t *testing.T) {
	text := strings.Repeat("a few words ", 5) + strings.Repeat("語", 40) + " end"
	list := all(delegation("quarterly-report", text).phase(v1alpha1.PhaseFailed, "Failed", "").
		with(func(s *v1alpha1.DelegationStatus) { s.StateMessage = text }))

	for width := 40; width <= 100; width++ {
		table := List(list, ListOptions{Width: width, Now: noon})
		tree := formatTree(Conversation(list, "quarterly-report"), width, noon)
		for line := range strings.SplitSeq(table+tree, "\n") {
			if displayWidth(line) > width {
				t.Errorf("%q is wider than %d columns", line, width)
			}
		}
		if !strings.Contains(table, "quarterly-report") || strings.Count(tree, "語") != 80 {
			t.Errorf("text is lost in %d columns:\n%s%s", width, table, tree)
		}
	}

	if table := List(list, ListOptions{Wide: true, Width: 80, Now: noon}); !strings.Contains(table, text) {
		t.Errorf("the wide table is cut:\n%s", table)
	}
}

// A watch in a pipe is one line for each thing that is new.
func TestProgress(t *testing.T) {
	moves := []*builder{
		delegation("x", ""),
		delegation("x", "").phase(v1alpha1.PhasePending, "ObjectNotFound", "no RemoteAgent finance"),
		delegation("x", "").phase(v1alpha1.PhaseSending, "Recovering", "the outcome of attempt 2 isn't known"),
		delegation("x", "").phase(v1alpha1.PhaseSubmitted, "Working", "the task hasn't begun"),
		delegation("x", "").phase(v1alpha1.PhaseWorking, "Working", "the task is running"),
		delegation("x", "").phase(v1alpha1.PhaseWorking, "Canceling", ""),
		delegation("x", "").phase(v1alpha1.PhaseInputRequired, "InputRequired", "").with(func(s *v1alpha1.DelegationStatus) {
			s.Question = "Approve?\nSay so."
		}),
		delegation("x", "").phase(v1alpha1.PhaseInputRequired, "InputRequired", "").with(func(s *v1alpha1.DelegationStatus) {
			s.Question, s.Questions = "Approve?", []v1alpha1.Question{{Number: 1, Reply: &v1alpha1.Reply{Name: "a"}}}
		}),
		delegation("x", "").phase(v1alpha1.PhaseCompleted, "Completed", "").with(func(s *v1alpha1.DelegationStatus) {
			s.TaskID, s.Result.Preview, s.Artifacts = "t-1", "The report", make([]v1alpha1.ArtifactStatus, 2)
		}),
		delegation("x", "").phase(v1alpha1.PhaseCompleted, "Completed", "").with(func(s *v1alpha1.DelegationStatus) {
			s.Result.Preview, s.Artifacts = "42", make([]v1alpha1.ArtifactStatus, 1)
		}),
		delegation("x", "").phase(v1alpha1.PhaseFailed, "Failed", "the task has failed").
			with(func(s *v1alpha1.DelegationStatus) { s.StateMessage = "No ledger." }),
		delegation("x", "").phase(v1alpha1.PhaseRejected, "QuestionClosed", "the task is done: use refines"),
		delegation("x", "").phase(v1alpha1.PhaseUnknown, "OutcomeUnknown", "message m-1 may have been accepted"),
	}
	var lines []string
	for _, b := range moves {
		lines = append(lines, Progress(&b.d, false))
	}
	golden(t, "progress", strings.Join(lines, "\n")+"\n")
	for _, line := range lines {
		if strings.ContainsAny(line, "\n\x1b") {
			t.Errorf("%q is more than a line", line)
		}
	}
}

func TestTimeHasTheZoneAndOmitsTodaysDate(t *testing.T) {
	now := time.Date(2026, 10, 2, 0, 30, 0, 0, time.FixedZone("CEST", 2*60*60))
	for ago, want := range map[time.Duration]string{time.Minute: "00:29:00 CEST", time.Hour: "2026-10-01 23:30:00 CEST"} {
		if got := Time(now.Add(-ago).UTC(), now); got != want {
			t.Errorf("%s ago is %q, want %q", ago, got, want)
		}
	}
}

func TestTerminalTexts(t *testing.T) {
	for _, c := range []struct {
		in    string
		limit int
		want  string
	}{
		{"plain", 10, "plain"},
		{"too long a text", 9, "too long…"},
		{"日本語テキスト", 7, "日本語…"},
		{"a\x1b[31mred\u202e\nb", 20, "a␛[31mred⟨U+202E⟩ b"},
		{"e\u0301e\u0301", 2, "e\u0301e\u0301"},
	} {
		if got := Line(c.in, c.limit); got != c.want || displayWidth(got) > c.limit {
			t.Errorf("%q in %d columns is %q, want %q", c.in, c.limit, got, c.want)
		}
	}
	if got := Table([][]string{{"A", "B"}, {"日本", "x\x1b"}, {"z"}}); got != "A     B\n日本  x\nz\n" {
		t.Errorf("%q", got)
	}
}

func TestDuplicateTasksAreShownWithTheirState(t *testing.T) {
	const accepted, refused = v1alpha1.CancellationAccepted, v1alpha1.CancellationRefused
	for want, task := range map[string]v1alpha1.DuplicateTask{
		"isn't canceled yet":   {},
		"is being canceled":    {Cancellation: accepted, State: v1alpha1.TaskStateWorking},
		"was canceled":         {Cancellation: accepted, State: v1alpha1.TaskStateCanceled},
		"couldn't be canceled": {Cancellation: refused},
		"has completed":        {Cancellation: refused, State: v1alpha1.TaskStateCompleted},
		"has ended without":    {Cancellation: refused, State: v1alpha1.TaskStateFailed},
	} {
		d := &v1alpha1.Delegation{}
		task.TaskID = "t-2"
		d.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{task}
		if got := TaskWarnings(d); len(got) != 1 || !strings.HasPrefix(got[0], "duplicate task t-2 "+want) {
			t.Errorf("%+v is shown as %q, want %q", task, got, want)
		}
	}
}

func TestApprovalOfADeletedJobIsNotShownUnderANewJobOfItsName(t *testing.T) {
	job, reply := &v1alpha1.Delegation{}, &v1alpha1.Delegation{}
	job.Name, reply.Name, reply.Spec.Continues = "pay", "approval", &v1alpha1.QuestionReference{Name: "pay"}
	reply.Status.TaskID = "t-1"
	for task, want := range map[string]int{"t-1": 2, "t-2": 1, "": 1} {
		job.Status.TaskID = task
		if nodes := Conversation([]*v1alpha1.Delegation{job, reply}, "pay"); len(nodes) != want {
			t.Errorf("the conversation of a job with the task %q has %d members, want %d", task, len(nodes), want)
		}
	}
}
