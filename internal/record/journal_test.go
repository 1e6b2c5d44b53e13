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

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

var start = time.Date(2026, 9, 30, 12, 0, 0, 123456789, time.UTC)

// fullAttempt has a value in each field of the JSON below.
func fullAttempt() Attempt {
	return Attempt{
		Number: 2, Holder: "manager-1_a", First: start.Add(-time.Hour), Started: start, Deadline: start.Add(30 * time.Second),
		Endpoint: "sha256:endpoint", Body: "sha256:body", Credentials: "4711",
	}
}

// fullJournal is what a release wrote for fullAttempt. Releases have to read each other's journals, since both run during a rolling update.
const fullJournal = `{"format":1,"number":2,"holder":"manager-1_a",` +
	`"first":"2026-09-30T11:00:00.123456789Z","started":"2026-09-30T12:00:00.123456789Z","deadline":"2026-09-30T12:00:30.123456789Z",` +
	`"endpoint":"sha256:endpoint","body":"sha256:body","credentials":"4711"}`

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

func TestWriteJournal(t *testing.T) {
	cases := []struct {
		name         string
		before, want map[string]string
	}{
		{"a Delegation without annotations gets the journal", nil, map[string]string{v1alpha1.JournalAnnotation: fullJournal}},
		{
			"other annotations stay",
			map[string]string{"team": "books"},
			map[string]string{"team": "books", v1alpha1.JournalAnnotation: fullJournal},
		},
		{"the journal of the earlier attempt is replaced", map[string]string{v1alpha1.JournalAnnotation: "{}"},
			map[string]string{v1alpha1.JournalAnnotation: fullJournal}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Annotations: c.before}}
			if err := SetJournal(d, Journal{Attempt: new(fullAttempt())}); err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(d.Annotations, c.want) {
				t.Errorf("annotations %v, want %v", d.Annotations, c.want)
			}
		})
	}
}

// TestWriteJournalFails checks that a time that JSON can't hold leaves the earlier journal as it was.
func TestWriteJournalFails(t *testing.T) {
	a := fullAttempt()
	a.Deadline = time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC)
	d := journal(fullJournal)
	var want *json.MarshalerError
	if err := SetJournal(d, Journal{Attempt: &a}); !errors.As(err, &want) {
		t.Errorf("error %v, want a %T", err, want)
	}
	if d.Annotations[v1alpha1.JournalAnnotation] != fullJournal {
		t.Error("the journal was changed")
	}
}

func TestReadJournal(t *testing.T) {
	minimal := Attempt{Number: 1, Body: "sha256:body", Deadline: time.Date(2026, 9, 30, 12, 0, 0, 0, time.UTC)}
	cases := []struct {
		name string
		text string
		want Attempt
	}{
		{"a journal with all fields is read", fullJournal, fullAttempt()},
		{"fields of a later release are ignored", `{"number":1,"body":"sha256:body","deadline":"2026-09-30T12:00:00Z","shard":3}`, minimal},
		{
			"a journal that was edited by hand is read",
			"{\n  \"body\": \"sha256:body\",\n  \"deadline\": \"2026-09-30T12:00:00Z\",\n  \"number\": 1\n}\n",
			minimal,
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			got, err := parseJournal(journal(c.text))
			if err != nil || !reflect.DeepEqual(got, Journal{Attempt: &c.want}) {
				t.Errorf("%+v and error %v, want %+v", got, err, c.want)
			}
		})
	}
}

// TestJournalOfARetry fixes the JSON of a retry, which other releases have to read.
func TestJournalOfARetry(t *testing.T) {
	const member = `"retry":{"number":2,"earlierTasks":1,"earlierAttempts":1,"started":"2026-09-30T12:00:00.123456789Z",` +
		`"requested":true,"request":3,"author":"anna"}`
	retry := Retry{Number: 2, EarlierTasks: 1, EarlierAttempts: 1, Started: start, Requested: true, Request: 3, Author: "anna"}
	for text, want := range map[string]Journal{
		`{"format":1,` + member + "}":                         {Retry: retry},
		fullJournal[:len(fullJournal)-1] + "," + member + "}": {Attempt: new(fullAttempt()), Retry: retry},
	} {
		d := journal("")
		if err := SetJournal(d, want); err != nil {
			t.Fatal(err)
		}
		if got := d.Annotations[v1alpha1.JournalAnnotation]; got != text {
			t.Errorf("the journal is %s, want %s", got, text)
		}
		if got, err := parseJournal(d); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v and error %v, want %+v", got, err, want)
		}
		d.Spec.Continues = &v1alpha1.QuestionReference{Name: "job"}
		if _, err := parseJournal(d); err == nil {
			t.Errorf("the journal %s of a reply is readable, although a reply has no retries", text)
		}
	}
}

func TestJournalledRoundTrip(t *testing.T) {
	a := fullAttempt()
	// The clock of a process has a zone and a monotonic reading; the journal has neither.
	a.Started = a.Started.In(time.FixedZone("", 2*60*60))
	read, err := parseJournal(written(t, a))
	if err != nil {
		t.Fatal(err)
	}
	got := read.Attempt
	if !got.Started.Equal(a.Started) {
		t.Errorf("started %s, want %s", got.Started, a.Started)
	}
	if got.Started = fullAttempt().Started; !reflect.DeepEqual(*got, fullAttempt()) {
		t.Errorf("%+v, want %+v", *got, fullAttempt())
	}
}

func TestNotReadJournal(t *testing.T) {
	for name, annotations := range map[string]map[string]string{
		"a Delegation without annotations has no journal":    nil,
		"a Delegation with other annotations has no journal": {"team": "books"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := parseJournal(&v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Annotations: annotations}})
			if !reflect.DeepEqual(got, Journal{}) || err != nil {
				t.Errorf("%+v and error %v, want neither", got, err)
			}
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
	"a journal with retry -1 is unreadable":                        `{"retry":{"number":-1}}`,
	"a journal with a retry without a number is unreadable":        `{"retry":{"earlierTasks":1},` + fullJournal[1:],
	"a journal whose attempt is of an earlier retry is unreadable": `{"retry":{"number":1,"earlierAttempts":2},` + fullJournal[1:],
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
	var syntax *json.SyntaxError
	if _, err := parseJournal(journal(`attempt 2`)); !errors.As(err, &syntax) {
		t.Errorf("error %v, want a %T", err, syntax)
	}
}

func TestConfirmWrite(t *testing.T) {
	another := func(change func(*Attempt)) Attempt {
		a := fullAttempt()
		change(&a)
		return a
	}
	notWritten := written(t, fullAttempt())
	notWritten.ResourceVersion = ""
	before := written(t, fullAttempt())
	before.ResourceVersion = "6"
	cases := []struct {
		name    string
		written *v1alpha1.Delegation
		err     error
	}{
		{"the journal that was written gives a token", written(t, fullAttempt()), nil},
		{"a Delegation without a resourceVersion gives no token", notWritten, ErrNotInJournal},
		{"a Delegation from before the write gives no token", before, ErrNotInJournal},
		{
			"a Delegation without a journal gives no token",
			&v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{ResourceVersion: "7"}},
			ErrNotInJournal,
		},
		{"the journal of a retry without an attempt gives no token", journal(`{"retry":{"number":1}}`), ErrNotInJournal},
		{
			"the journal of another process gives no token",
			written(t, another(func(a *Attempt) { a.Holder = "manager-1_b" })),
			ErrNotInJournal,
		},
		{"the journal of the earlier attempt gives no token", written(t, another(func(a *Attempt) { a.Number = 1 })), ErrNotInJournal},
		{"the journal of a later attempt gives no token", written(t, another(func(a *Attempt) { a.Number = 3 })), ErrNotInJournal},
		{"the journal of another body gives no token", written(t, another(func(a *Attempt) { a.Body = "sha256:other" })), ErrNotInJournal},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			token, err := ConfirmWrite(c.written, "6", fullAttempt())
			if !errors.Is(err, c.err) {
				t.Fatalf("error %v, want %v", err, c.err)
			}
			want := fullAttempt()
			if c.err != nil {
				want = Attempt{}
			}
			if !reflect.DeepEqual(token.attempt, want) {
				t.Errorf("the token is for %+v, want %+v", token.attempt, want)
			}
		})
	}
}

// TestTokenHoldsWhatWasWritten checks that a token has the deadline that is in etcd, since other managers rely on it.
func TestTokenHoldsWhatWasWritten(t *testing.T) {
	asked := fullAttempt()
	asked.Deadline = asked.Deadline.Add(time.Hour)
	token, err := ConfirmWrite(written(t, fullAttempt()), "6", asked)
	if err != nil || !reflect.DeepEqual(token.attempt, fullAttempt()) {
		t.Errorf("the token is for %+v with error %v, want %+v", token.attempt, err, fullAttempt())
	}
}

func TestZeroToken(t *testing.T) {
	if got := (Token{}).Deadline(); !got.IsZero() {
		t.Errorf("the zero token is for %+v, want no attempt", got)
	}
}
