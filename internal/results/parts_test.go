// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func text(content string) wire.ArtifactPart {
	return wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte(content)}
}

func data(content string) wire.ArtifactPart {
	return wire.ArtifactPart{MediaType: "application/json", Text: true, Content: []byte(content)}
}

func file(name, mediaType, content string) wire.ArtifactPart {
	return wire.ArtifactPart{Filename: name, MediaType: mediaType, Text: wire.IsText(mediaType, name, nil), Content: []byte(content)}
}

func link(url string) wire.ArtifactPart {
	return wire.ArtifactPart{MediaType: "application/pdf", URL: url}
}

func artifact(id, name string, parts ...wire.ArtifactPart) wire.Artifact {
	return wire.Artifact{ID: id, Name: name, Parts: parts}
}

func messageOf(parts ...wire.ArtifactPart) []wire.ArtifactPart { return parts }

// summarize returns "name: content" for each entry.
func summarize(entries []v1alpha1.ArtifactStatus) []string {
	var out []string
	for _, e := range entries {
		out = append(out, e.Name+": "+e.Text+e.URL)
	}
	return out
}

func TestCollect(t *testing.T) {
	const uuid = "7f1a3b52-64c1-4d52-9c38-0c8b4a8f6c11"
	longURL := "https://files.example.com/minutes.pdf?signature=" + strings.Repeat("9f", 2000) + "&last=1"
	for _, c := range []struct {
		name      string
		state     v1alpha1.TaskState
		artifacts []wire.Artifact
		message   []wire.ArtifactPart
		want      []string
	}{
		{
			name:    "the final message is a result",
			state:   v1alpha1.TaskStateCompleted,
			message: messageOf(text("Five invoices are overdue.")),
			want:    []string{"message.txt: Five invoices are overdue."},
		},
		{
			name:      "a message that repeats an artifact is left out",
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "summary", text("All paid."))},
			message:   messageOf(text("All paid.\n")),
			want:      []string{"summary.txt: All paid."},
		},
		{
			name:      "an empty message is left out",
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "summary", text("All paid."))},
			message:   messageOf(text("")),
			want:      []string{"summary.txt: All paid."},
		},
		{
			name:  "text and data stay apart",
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
		{
			name:  "files keep their names",
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("a", "export", file("debtors.csv", "text/csv", "x"), file("creditors.csv", "text/csv", "y")),
			},
			want: []string{"debtors.csv: x", "creditors.csv: y"},
		},
		{
			name:      "one part per word",
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "letter", text("Dear"), text(" Ms"), text(" Lee"))},
			want:      []string{"letter.txt: Dear Ms Lee"},
		},
		{
			name:  "one unnamed artifact per word",
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact(uuid, "", text("Dear")),
				artifact("b", "", text(" Ms")),
				artifact("c", "", text(" Lee")),
			},
			want: []string{"artifact.txt: Dear Ms Lee"},
		},
		{
			name:      "one named artifact per word",
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "letter", text("Dear")), artifact("b", "letter", text(" Sir"))},
			want:      []string{"letter.txt: Dear Sir"},
		},
		{
			name:  "parts with different metadata stay apart",
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("a", "letter", text("Dear"),
					wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte("Sir"), MetadataDigest: 1}),
			},
			want: []string{"letter.txt: Dear", "letter-2.txt: Sir"},
		},
		{
			name:  "tables of unnamed artifacts stay apart",
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("open", "", file("", "text/csv", "no,due\n7,3")),
				artifact("paid", "", file("", "text/csv", "no,day\n5,1")),
			},
			want: []string{"open.csv: no,due\n7,3", "paid.csv: no,day\n5,1"},
		},
		{
			name:      "artifacts with one id and two names stay apart",
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "draft", text("Dear")), artifact("a", "final", text("Sir"))},
			want:      []string{"draft.txt: Dear", "final.txt: Sir"},
		},
		{
			name:      "links are complete",
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "minutes.pdf", link(longURL))},
			want:      []string{"minutes.pdf: " + longURL},
		},
		{
			name:      "a link that is too long for an entry",
			state:     v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{artifact("a", "minutes", link(longURL+longURL+longURL))},
			want:      []string{"minutes: " + longURL + longURL + longURL},
		},
		{
			name:  "a data URL is content",
			state: v1alpha1.TaskStateCompleted,
			artifacts: []wire.Artifact{
				artifact("a", "chart", wire.ArtifactPart{URL: "data:image/svg+xml;base64,PGcvPg=="}),
				artifact("b", "note", wire.ArtifactPart{URL: "data:,50%25%20off"}),
			},
			want: []string{"chart.svg: <g/>", "note.txt: 50% off"},
		},
		{
			name:      "a question comes before the artifacts",
			state:     v1alpha1.TaskStateInputRequired,
			artifacts: []wire.Artifact{artifact("a", "draft", text("Dear Ms Lee"))},
			message:   messageOf(text("Send it?"), data(`{"callId":"c-81","choices":["yes","no"]}`)),
			want: []string{
				"message.txt: Send it?",
				`message.json: {"callId":"c-81","choices":["yes","no"]}`,
				"draft.txt: Dear Ms Lee",
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			ex := &wire.Result{Task: &wire.Task{State: c.state, Artifacts: c.artifacts, MessageParts: c.message}}
			packed := pack(Collect(ex), Space{Status: 1 << 20, Entries: maxEntries})
			if diff := cmp.Diff(c.want, summarize(packed.Artifacts)); diff != "" {
				t.Error(diff)
			}
		})
	}
	t.Run("a direct response", func(t *testing.T) {
		parts := Collect(&wire.Result{DirectMessageParts: messageOf(text("It is"), text(" open."))})
		packed := pack(parts, Space{Status: 1 << 20, Entries: maxEntries})
		if got := summarize(packed.Artifacts); !slices.Equal(got, []string{"response.txt: It is open."}) {
			t.Errorf("got %q", got)
		}
	})
}

func TestCollect_keepsAStreamedTextOnce(t *testing.T) {
	for name, c := range map[string]struct {
		// artifacts has the pieces of each artifact. All artifacts have the same name.
		artifacts [][]string
		message   string
		want      string
	}{
		"an answer of one piece is repeated":           {artifacts: [][]string{{"Yes"}, {"Yes"}}, want: "Yes"},
		"the message repeats the answer too":           {artifacts: [][]string{{"17"}, {"17"}}, message: "17", want: "17"},
		"the repetition is trimmed":                    {artifacts: [][]string{{"\nAll", " paid", "\n"}, {"All paid"}}, want: "\nAll paid\n"},
		"the repetition adds a newline":                {artifacts: [][]string{{"All", " paid"}, {"All paid\n"}}, want: "All paid"},
		"the repetition has pieces of its own":         {artifacts: [][]string{{"All"}, {" paid"}, {"All p", "aid", ""}}, want: "All paid"},
		"each of two answers is repeated":              {artifacts: [][]string{{"O", "K."}, {"OK."}, {"Pa", "id"}, {"Paid"}}, want: "OK.Paid"},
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

			packed := pack(Collect(&wire.Result{Task: task}), Space{Status: 1 << 20, Entries: maxEntries})

			if diff := cmp.Diff([]string{"answer.txt: " + c.want}, summarize(packed.Artifacts)); diff != "" {
				t.Error(diff)
			}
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
	if joined := Join(parts, nil); string(joined[0].Content) != "one!!" || string(buffer) != "one two" {
		t.Errorf("joined %q, and the input is %q", joined[0].Content, buffer)
	}
}

func TestName(t *testing.T) {
	for _, c := range []struct{ title, mediaType, name, kept string }{
		{"report.md", "text/markdown", "report.md", ""},
		{"report", "text/markdown; charset=utf-8", "report.md", ""},
		{"Offer v1.2", "application/pdf", "Offer-v1.2.pdf", "Offer v1.2"},
		{"result", "application/vnd.acme+json", "result.json", ""},
		{"scan", "application/x-unknown", "scan", ""},
		{"../../etc/passwd", "text/plain", "passwd.txt", "../../etc/passwd"},
		{`C:\temp\a.csv`, "text/csv", "a.csv", `C:\temp\a.csv`},
		{"報告書.md", "text/markdown", "artifact.md", "報告書.md"},
		{".env", "text/plain", "artifact.env", ""},
		{"-rf", "text/plain", "rf.txt", "-rf"},
		{"..", "text/plain", "artifact.txt", ".."},
		{"nul.txt", "text/plain", "artifact-nul.txt", ""},
		{strings.Repeat("x", 300) + ".md", "text/markdown", strings.Repeat("x", 200) + ".md", ""},
	} {
		t.Run(c.title, func(t *testing.T) {
			part := Part{Title: c.title, ArtifactPart: wire.ArtifactPart{MediaType: c.mediaType}}
			if name, kept := (namer{}).name(part); name != c.name || kept != c.kept {
				t.Errorf("got %q and the title %q, want %q and %q", name, kept, c.name, c.kept)
			}
		})
	}
}

func TestEntriesStayWithinTheBoundsOfTheAPI(t *testing.T) {
	part := link("data:text/" + strings.Repeat("x", 1000) + ",content")
	part.Filename = "a." + strings.Repeat("1", 253) + "b"
	e := newEntries(newParts("id", "", []wire.ArtifactPart{part}), Space{})[0]
	if len(e.Name) > 253 || len(e.MediaType) > 256 {
		t.Errorf("the name has %d bytes, and the media type %d", len(e.Name), len(e.MediaType))
	}
}

func TestName_isUnique(t *testing.T) {
	names, seen := namer{}, map[string]bool{}
	for i := range 3000 {
		title := []string{"a.md", "A.md", fmt.Sprintf("a-%d.md", i%50)}[i%3]
		name, _ := names.name(Part{Title: title})
		if seen[strings.ToLower(name)] {
			t.Fatalf("%s comes twice", name)
		}
		seen[strings.ToLower(name)] = true
	}
}

// Whatever an agent calls a part, its name is a file in the directory and a ConfigMap's key.
func FuzzName(f *testing.F) {
	for _, seed := range []string{"report.md", "../x", "a/b", "\x00", "con", strings.Repeat(".", 300), "é.é"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, title string) {
		name, _ := namer{}.name(Part{Title: title})
		if name == "" || strings.HasPrefix(name, ".") || len(name) > 240 || invalidKeyChars.MatchString(name) {
			t.Errorf("%q is called %q", title, name)
		}
	})
}
