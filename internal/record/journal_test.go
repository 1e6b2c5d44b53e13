// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

var start = time.Date(2026, 9, 30, 12, 0, 0, 123456789, time.UTC)

// fullJournal is what a release wrote for fullAttempt. Releases have to read each other's journals, since both run during a rolling update.
const fullJournal = `{"format":1,"number":2,"holder":"manager-1_a",` +
	`"first":"2026-09-30T11:00:00.123456789Z","started":"2026-09-30T12:00:00.123456789Z","deadline":"2026-09-30T12:00:30.123456789Z",` +
	`"endpoint":"sha256:endpoint","body":"sha256:body","credentials":"4711","judged":true,"rules":5}`

func TestSetJournal(t *testing.T) {
	cases := map[string]struct {
		before map[string]string
		want   map[string]string
	}{
		"a Delegation without annotations gets the journal": {
			want: map[string]string{v1alpha1.JournalAnnotation: fullJournal},
		},
		"other annotations stay": {
			before: map[string]string{"team": "books"},
			want:   map[string]string{"team": "books", v1alpha1.JournalAnnotation: fullJournal},
		},
		"the journal of the earlier attempt is replaced": {
			before: map[string]string{v1alpha1.JournalAnnotation: "{}"},
			want:   map[string]string{v1alpha1.JournalAnnotation: fullJournal},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Annotations: tc.before}}

			if err := SetJournal(d, Journal{Attempt: new(fullAttempt())}); err != nil {
				t.Fatal(err)
			}

			if diff := cmp.Diff(tc.want, d.Annotations); diff != "" {
				t.Errorf("annotations (-want +got):\n%s", diff)
			}
		})
	}
}

func TestTimeThatJSONCannotHoldLeavesTheEarlierJournal(t *testing.T) {
	attempt := fullAttempt()
	attempt.Deadline = time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC)
	d := journal(fullJournal)

	err := SetJournal(d, Journal{Attempt: &attempt})

	if _, ok := errors.AsType[*json.MarshalerError](err); !ok {
		t.Errorf("the error is %v, want a MarshalerError", err)
	}
	if got := d.Annotations[v1alpha1.JournalAnnotation]; got != fullJournal {
		t.Errorf("the journal is %s, want %s", got, fullJournal)
	}
}

func TestParseJournal(t *testing.T) {
	minimal := Attempt{Number: 1, Body: "sha256:body", Deadline: time.Date(2026, 9, 30, 12, 0, 0, 0, time.UTC)}

	cases := map[string]struct {
		text string
		want Attempt
	}{
		"a journal with all fields is read": {text: fullJournal, want: fullAttempt()},
		"fields of a later release are ignored": {
			text: `{"number":1,"body":"sha256:body","deadline":"2026-09-30T12:00:00Z","shard":3,"judged":true,"rules":5}`,
			want: minimal,
		},
		"a journal that was edited by hand is read": {
			text: "{\n  \"body\": \"sha256:body\",\n  \"deadline\": \"2026-09-30T12:00:00Z\",\n" +
				"  \"number\": 1,\n  \"judged\": true,\n  \"rules\": 5\n}\n",
			want: minimal,
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			checkJournal(t, journal(tc.text), Journal{Attempt: &tc.want})
		})
	}
}

// Other releases have to read this JSON.
func TestJournalOfARetryHasAStableFormat(t *testing.T) {
	const member = `"retry":{"number":2,"earlierTasks":1,"earlierAttempts":1,"started":"2026-09-30T12:00:00.123456789Z",` +
		`"requested":true,"forced":false,"request":3,"author":"anna"},"judged":true,"rules":5`
	retry := Retry{Number: 2, EarlierTasks: 1, EarlierAttempts: 1, Started: start, Requested: true, Request: 3, Author: "anna"}

	cases := map[string]struct {
		journal  Journal
		wantText string
	}{
		"before its first attempt": {
			journal:  Journal{Retry: retry},
			wantText: `{"format":1,` + member + "}",
		},
		"with an attempt": {
			journal:  Journal{Attempt: new(fullAttempt()), Retry: retry},
			wantText: strings.TrimSuffix(fullJournal, `"judged":true,"rules":5}`) + member + "}",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := journal("")

			if err := SetJournal(d, tc.journal); err != nil {
				t.Fatal(err)
			}

			if got := d.Annotations[v1alpha1.JournalAnnotation]; got != tc.wantText {
				t.Errorf("the journal is %s, want %s", got, tc.wantText)
			}
			checkJournal(t, d, tc.journal)
		})

		t.Run(name+", it is unreadable on a reply", func(t *testing.T) {
			reply := journal(tc.wantText)
			reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job"}

			if _, err := parseJournal(reply); err == nil {
				t.Error("the journal is readable, want an error because a reply has no retries")
			}
		})
	}
}

func TestJournalKeepsATimeOfAnotherZone(t *testing.T) {
	attempt := fullAttempt()
	attempt.Started = attempt.Started.In(time.FixedZone("", 2*60*60))

	d := written(t, attempt)

	checkJournal(t, d, Journal{Attempt: new(fullAttempt())})
}

func TestMissingJournalIsEmpty(t *testing.T) {
	for name, annotations := range map[string]map[string]string{
		"a Delegation without annotations has no journal":    nil,
		"a Delegation with other annotations has no journal": {"team": "books"},
	} {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Annotations: annotations}}

			checkJournal(t, d, Journal{})
		})
	}
}

// unreadable are journals that have to give an error, never "no attempt": the message may have been sent.
var unreadable = map[string]string{
	"an empty journal is unreadable":                      ``,
	"a journal that isn't JSON is unreadable":             `attempt 2`,
	"a journal that was cut off is unreadable":            fullJournal[:len(fullJournal)-1],
	"two journals in one annotation are unreadable":       fullJournal + fullJournal,
	"a journal that is null is unreadable":                `null`,
	"a journal that is a list is unreadable":              `[]`,
	"a journal without fields is unreadable":              `{}`,
	"a journal without a number is unreadable":            `{"body":"sha256:body"}`,
	"a journal with number 0 is unreadable":               `{"number":0,"body":"sha256:body"}`,
	"a journal with number -1 is unreadable":              `{"number":-1,"body":"sha256:body"}`,
	"a journal with a fractional number is unreadable":    `{"number":1.5,"body":"sha256:body"}`,
	"a journal with a number above 32 bits is unreadable": `{"number":2147483648,"body":"sha256:body"}`,
	"a journal without a body is unreadable":              `{"number":2}`,
	"a journal without a deadline is unreadable":          `{"number":2,"body":"sha256:body"}`,
	"a journal with an invalid time is unreadable":        `{"number":2,"body":"sha256:body","deadline":"today"}`,
	"a journal with too many attempts is unreadable":      strings.Replace(fullJournal, `"number":2`, `"number":2147483647`, 1),
	"a journal with -1 earlier attempts is unreadable":    `{"retry":{"number":1,"earlierAttempts":-1}}`,
	"a journal with a context above 1 KiB is unreadable": `{"number":2,"body":"b","deadline":"2026-10-01T00:00:00Z","context":"` +
		strings.Repeat("c", 1025) + `"}`,
	"a journal with an unknown resolution is unreadable": `{"resolution":{"action":"Guess","attempt":1,` +
		`"time":"2026-09-30T12:00:00Z"}}`,
	"a journal whose end has no final phase is unreadable": `{"end":{"phase":"Working","reason":"Failed",` +
		`"time":"2026-09-30T12:00:00Z"}}`,
	"a journal whose predecessor ended without a reason is unreadable": `{"predecessor":{"phase":"Failed"},` + fullJournal[1:],
	"a journal with retry -1 is unreadable":                            `{"retry":{"number":-1}}`,
	"a journal with a retry without a number is unreadable":            `{"retry":{"earlierTasks":1},` + fullJournal[1:],
	"a journal whose attempt is of an earlier retry is unreadable":     `{"retry":{"number":1,"earlierAttempts":2},` + fullJournal[1:],
}

func TestUnreadableJournal(t *testing.T) {
	for name, text := range unreadable {
		t.Run(name, func(t *testing.T) {
			if got, err := parseJournal(journal(text)); !reflect.DeepEqual(got, Journal{}) || err == nil {
				t.Errorf("read %+v, want an error", got)
			}

			token, err := ConfirmWrite(journal(text), "6", fullAttempt())
			if err == nil || !reflect.DeepEqual(token, Token{}) {
				t.Errorf("token for %+v, want an error", token.attempt)
			}
		})
	}
}

func TestUnreadableJournalWrapsTheSyntaxError(t *testing.T) {
	_, err := parseJournal(journal(`attempt 2`))

	if _, ok := errors.AsType[*json.SyntaxError](err); !ok {
		t.Errorf("the error is %v, want a SyntaxError", err)
	}
}

func TestConfirmWriteGivesATokenForTheWrittenJournal(t *testing.T) {
	token, err := ConfirmWrite(written(t, fullAttempt()), "6", fullAttempt())
	if err != nil {
		t.Fatal(err)
	}

	if diff := cmp.Diff(fullAttempt(), token.attempt); diff != "" {
		t.Errorf("the token's attempt (-want +got):\n%s", diff)
	}
}

func TestConfirmWriteGivesNoTokenForAnotherResponse(t *testing.T) {
	cases := map[string]struct {
		attempt  func(*Attempt)
		response func(*v1alpha1.Delegation)
	}{
		"a Delegation without a resourceVersion": {response: func(d *v1alpha1.Delegation) { d.ResourceVersion = "" }},
		"a Delegation from before the write":     {response: func(d *v1alpha1.Delegation) { d.ResourceVersion = "6" }},
		"a Delegation without a journal":         {response: func(d *v1alpha1.Delegation) { d.Annotations = nil }},
		"the journal of a retry without an attempt": {
			response: func(d *v1alpha1.Delegation) { d.Annotations[v1alpha1.JournalAnnotation] = `{"retry":{"number":1}}` },
		},
		"the journal of another process":     {attempt: func(a *Attempt) { a.Holder = "manager-1_b" }},
		"the journal of the earlier attempt": {attempt: func(a *Attempt) { a.Number = 1 }},
		"the journal of a later attempt":     {attempt: func(a *Attempt) { a.Number = 3 }},
		"the journal of another body":        {attempt: func(a *Attempt) { a.Body = "sha256:other" }},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			attempt := fullAttempt()
			if tc.attempt != nil {
				tc.attempt(&attempt)
			}
			response := written(t, attempt)
			if tc.response != nil {
				tc.response(response)
			}

			token, err := ConfirmWrite(response, "6", fullAttempt())

			if !errors.Is(err, ErrNotInJournal) {
				t.Errorf("the error is %v, want %v", err, ErrNotInJournal)
			}
			if diff := cmp.Diff(Attempt{}, token.attempt); diff != "" {
				t.Errorf("the token's attempt (-want +got):\n%s", diff)
			}
		})
	}
}

// TestTokenHoldsWhatWasWritten checks that a token has the deadline that is in etcd, since other managers rely on it.
func TestTokenHoldsWhatWasWritten(t *testing.T) {
	asked := fullAttempt()
	asked.Deadline = asked.Deadline.Add(time.Hour)

	token, err := ConfirmWrite(written(t, fullAttempt()), "6", asked)
	if err != nil {
		t.Fatal(err)
	}

	if diff := cmp.Diff(fullAttempt(), token.attempt); diff != "" {
		t.Errorf("the token's attempt (-want +got):\n%s", diff)
	}
}

func TestZeroTokenHasNoDeadline(t *testing.T) {
	if got := (Token{}).Deadline(); !got.IsZero() {
		t.Errorf("the zero token has the deadline %s, want none", got)
	}
}

// fullAttempt has a value in each field of the JSON below.
func fullAttempt() Attempt {
	return Attempt{
		Number: 2, Holder: "manager-1_a", First: start.Add(-time.Hour), Started: start, Deadline: start.Add(30 * time.Second),
		Endpoint: "sha256:endpoint", Body: "sha256:body", Credentials: "4711",
	}
}

// journal is a Delegation, as the API server returned it, with this annotation.
func journal(text string) *v1alpha1.Delegation {
	return &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{
		Namespace: "books", Name: "reconcile", ResourceVersion: "7",
		Annotations: map[string]string{v1alpha1.JournalAnnotation: text},
	}}
}

// written is the API server's response to the write of the attempt.
func written(t *testing.T, a Attempt) *v1alpha1.Delegation {
	t.Helper()

	d := journal("")
	if err := SetJournal(d, Journal{Attempt: &a}); err != nil {
		t.Fatal(err)
	}

	return d
}

func checkJournal(t *testing.T, d *v1alpha1.Delegation, want Journal) {
	t.Helper()

	got, err := parseJournal(d)
	if err != nil {
		t.Fatalf("the journal is unreadable: %v", err)
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("journal (-want +got):\n%s", diff)
	}
}
