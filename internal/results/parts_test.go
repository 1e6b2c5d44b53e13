// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestCollect(t *testing.T) {
	const uuid = "7f1a3b52-64c1-4d52-9c38-0c8b4a8f6c11"
	longURL := "https://files.example.com/minutes.pdf?signature=" + strings.Repeat("9f", 2000) + "&last=1"

	cases := map[string]struct {
		state     v1alpha1.TaskState
		artifacts []wire.Artifact
		message   []wire.ArtifactPart
		want      []string
	}{
		"the final message is a result": {
			state:   v1alpha1.TaskStateCompleted,
			message: messageOf(text("Five invoices are overdue.")),
			want:    []string{"message.txt: Five invoices are overdue."},
		},
		"a message that repeats an artifact is left out": {
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "summary", text("All paid."))},
			message:   messageOf(text("All paid.\n")),
			want:      []string{"summary.txt: All paid."},
		},
		"an empty message is left out": {
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "summary", text("All paid."))},
			message:   messageOf(text("")),
			want:      []string{"summary.txt: All paid."},
		},
		"text and data stay apart": {
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("a", "flights", text("Three flights"), data(`{"flights":3}`), data(`{"seats":2}`)),
			},
			want: []string{
				"flights.txt: Three flights",
				`flights.json: {"flights":3}`,
				`flights-2.json: {"seats":2}`,
			},
		},
		"files keep their names": {
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("a", "export", file("debtors.csv", "text/csv", "x"), file("creditors.csv", "text/csv", "y")),
			},
			want: []string{"debtors.csv: x", "creditors.csv: y"},
		},
		"the parts of a streamed text are joined": {
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "letter", text("Dear"), text(" Ms"), text(" Lee"))},
			want:      []string{"letter.txt: Dear Ms Lee"},
		},
		"unnamed artifacts of one word each are joined": {
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact(uuid, "", text("Dear")),
				artifact("b", "", text(" Ms")),
				artifact("c", "", text(" Lee")),
			},
			want: []string{"artifact.txt: Dear Ms Lee"},
		},
		"artifacts with the same name are joined": {
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "letter", text("Dear")), artifact("b", "letter", text(" Sir"))},
			want:      []string{"letter.txt: Dear Sir"},
		},
		"parts with different metadata stay apart": {
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("a", "letter", text("Dear"),
					wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte("Sir"), MetadataDigest: 1}),
			},
			want: []string{"letter.txt: Dear", "letter-2.txt: Sir"},
		},
		"tables of unnamed artifacts stay apart": {
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("open", "", file("", "text/csv", "no,due\n7,3")),
				artifact("paid", "", file("", "text/csv", "no,day\n5,1")),
			},
			want: []string{"open.csv: no,due\n7,3", "paid.csv: no,day\n5,1"},
		},
		"artifacts with one id and two names stay apart": {
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "draft", text("Dear")), artifact("a", "final", text("Sir"))},
			want:      []string{"draft.txt: Dear", "final.txt: Sir"},
		},
		"links are complete": {
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "minutes.pdf", link(longURL))},
			want:      []string{"minutes.pdf: " + longURL},
		},
		"a link that is too long for an entry is kept as content": {
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "minutes", link(longURL+longURL+longURL))},
			want:      []string{"minutes: " + longURL + longURL + longURL},
		},
		"a data URL is content": {
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("a", "chart", wire.ArtifactPart{URL: "data:image/svg+xml;base64,PGcvPg=="}),
				artifact("b", "note", wire.ArtifactPart{URL: "data:,50%25%20off"}),
			},
			want: []string{"chart.svg: <g/>", "note.txt: 50% off"},
		},
		"a question comes before the artifacts": {
			state:     v1alpha1.TaskStateInputRequired,
			artifacts: []wire.Artifact{artifact("a", "draft", text("Dear Ms Lee"))},
			message:   messageOf(text("Send it?"), data(`{"callId":"c-81","choices":["yes","no"]}`)),
			want: []string{
				"message.txt: Send it?",
				`message.json: {"callId":"c-81","choices":["yes","no"]}`,
				"draft.txt: Dear Ms Lee",
			},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			result := &wire.Result{Task: &wire.Task{State: tc.state, Artifacts: tc.artifacts, MessageParts: tc.message}}

			checkParts(t, Collect(result, nil), tc.want...)
		})
	}
}

func TestCollect_joinsADirectResponse(t *testing.T) {
	parts := Collect(&wire.Result{DirectMessageParts: messageOf(text("It is"), text(" open."))}, nil)

	checkParts(t, parts, "response.txt: It is open.")
}

func TestCollect_keepsAStreamedTextOnce(t *testing.T) {
	for name, c := range map[string]struct {
		// artifacts has the pieces of each artifact. All artifacts have the same name.
		artifacts [][]string
		message   string
		want      string
	}{
		"an answer of one piece is repeated": {artifacts: [][]string{{"Yes"}, {"Yes"}}, want: "Yes"},
		"the message repeats the answer too": {artifacts: [][]string{{"17"}, {"17"}}, message: "17", want: "17"},
		"the repetition is trimmed": {
			artifacts: [][]string{{"\nAll", " paid", "\n"}, {"All paid"}},
			want:      "\nAll paid\n",
		},
		"the repetition adds a newline":        {artifacts: [][]string{{"All", " paid"}, {"All paid\n"}}, want: "All paid"},
		"the repetition has pieces of its own": {artifacts: [][]string{{"All"}, {" paid"}, {"All p", "aid", ""}}, want: "All paid"},
		"each of two answers is repeated": {
			artifacts: [][]string{{"O", "K."}, {"OK."}, {"Pa", "id"}, {"Paid"}},
			want:      "OK.Paid",
		},
		"equal pieces of one artifact are text":        {artifacts: [][]string{{"7", "7"}}, want: "77"},
		"equal pieces at the start are text":           {artifacts: [][]string{{"7"}, {"7"}, {" rows"}}, want: "77 rows"},
		"equal pieces that form the message are text":  {artifacts: [][]string{{"7"}, {"7"}}, message: "77", want: "77"},
		"an equal word after a space is the next word": {artifacts: [][]string{{"bye"}, {" bye"}}, want: "bye bye"},
	} {
		t.Run(name, func(t *testing.T) {
			task := &wire.Task{State: v1alpha1.TaskStateCompleted, MessageParts: messageOf(text(c.message))}
			for i, pieces := range c.artifacts {
				streamed := artifact(strconv.Itoa(i), "answer")
				for _, piece := range pieces {
					streamed.Parts = append(streamed.Parts, text(piece))
				}
				task.Artifacts = append(task.Artifacts, streamed)
			}

			parts := Collect(&wire.Result{Task: task}, nil)

			checkParts(t, parts, "answer.txt: "+c.want)
		})
	}
}

// Joining must not write into the response, which is packed again if a ConfigMap is refused.
func TestJoin_leavesItsInput(t *testing.T) {
	buffer := []byte("one two")
	parts := []Part{
		{ArtifactPart: wire.ArtifactPart{Text: true, Content: buffer[:3]}},
		{ArtifactPart: wire.ArtifactPart{Text: true, Content: []byte("!!")}},
	}

	joined := Join(parts, nil)

	if got := string(joined[0].Content); got != "one!!" {
		t.Errorf("the joined text is %q, want %q", got, "one!!")
	}
	if string(buffer) != "one two" {
		t.Errorf("the input is now %q, want it unchanged", buffer)
	}
}

func TestEntriesStayWithinTheBoundsOfTheAPI(t *testing.T) {
	part := link("data:text/" + strings.Repeat("x", 1000) + ",content")
	part.Filename = "a." + strings.Repeat("1", 253) + "b"

	entry := newEntries(newParts("id", "", []wire.ArtifactPart{part}), Space{})[0]

	if got := len(entry.Name); got > 253 {
		t.Errorf("the name has %d bytes, want at most 253", got)
	}
	if got := len(entry.MediaType); got > 256 {
		t.Errorf("the media type has %d bytes, want at most 256", got)
	}
}

// checkParts packs the parts, and compares "name: content" of each entry.
func checkParts(t *testing.T, parts []Part, want ...string) {
	t.Helper()

	var got []string
	for _, entry := range pack(parts, Space{Status: 1 << 20, Entries: maxEntries}).Artifacts {
		got = append(got, entry.Name+": "+entry.Text+entry.URL)
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("entries (-want +got):\n%s", diff)
	}
}
