// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/google/uuid"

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

// partMaker returns the part with an index.
type partMaker = func(i int) wire.ArtifactPart

func repeat(n int, part partMaker) []Part {
	var out []Part
	for i := range n {
		out = append(out, Part{ArtifactPart: part(i), ArtifactID: fmt.Sprint("artifact-", i), Title: "result"})
	}
	return out
}

func identical(part wire.ArtifactPart) partMaker {
	return func(int) wire.ArtifactPart { return part }
}

// textOfSize makes distinct texts of about that many bytes, which JSON has to escape.
func textOfSize(size int) partMaker {
	return func(i int) wire.ArtifactPart { return data(fmt.Sprintf(`"%d %s"`, i, strings.Repeat("<é>", size/4))) }
}

func binaryOfSize(size int) partMaker {
	return func(i int) wire.ArtifactPart { return wire.ArtifactPart{Content: randomBytes(uint64(i), size)} }
}

// namedFiles returns the files of one artifact.
func namedFiles(count, size int, nameFormat string) []Part {
	parts := repeat(count, binaryOfSize(size))
	for i := range parts {
		parts[i].ArtifactID = "scans"
		parts[i].MediaType = "image/png"
		parts[i].Filename = fmt.Sprintf(nameFormat, i)
		parts[i].Title = parts[i].Filename
	}
	return parts
}

// images returns artifacts with one image of 100 bytes each.
func images(count int, nameFormat string) []Part {
	parts := repeat(count, binaryOfSize(100))
	for i := range parts {
		parts[i].ArtifactID = uuid.NewSHA1(uuid.Nil, []byte{byte(i >> 8), byte(i)}).String()
		parts[i].MediaType = "image/png"
		parts[i].Title = fmt.Sprintf(nameFormat, i)
	}
	return parts
}

// randomBytes returns content that nothing else has.
func randomBytes(seed uint64, n int) []byte {
	source := rand.New(rand.NewPCG(seed, 0))
	out := make([]byte, n)
	for i := range out {
		out[i] = byte(source.Uint32())
	}
	return out
}

// returned is a task in a state with texts of so many KiB, which differ by their letter.
func returned(state v1alpha1.TaskState, letter string, sizes ...int) Returned {
	task := &wire.Task{ID: "t-1", State: state}
	for i, kib := range sizes {
		content := text(strings.Repeat(letter, kib<<10))
		task.Artifacts = append(task.Artifacts, artifact(fmt.Sprint(letter, i), fmt.Sprint(letter, i), content))
	}
	return Returned{Result: &wire.Result{Outcome: wire.Accepted, Task: task}}
}

// returnedMessage is a task with a status message and no artifacts.
func returnedMessage(state v1alpha1.TaskState, message string) Returned {
	r := returned(state, "")
	r.Task.MessageParts = messageOf(text(message))
	return r
}

// returnedInHistory is a task whose only output is a text in its history.
func returnedInHistory(state v1alpha1.TaskState) Returned {
	task := &wire.Task{ID: "t-1", State: state, MessageParts: []wire.ArtifactPart{text("Net "), text("pay")}, MessageFromHistory: true}
	return Returned{Result: &wire.Result{Outcome: wire.Accepted, Task: task}}
}

// withFiles adds so many files of three bytes to a task's artifacts.
func withFiles(r Returned, count int) Returned {
	for i := range count {
		r.Task.Artifacts = append(r.Task.Artifacts, artifact(fmt.Sprint("f", i), "", wire.ArtifactPart{Content: randomBytes(uint64(i), 3)}))
	}
	return r
}
