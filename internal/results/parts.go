// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package results keeps what agents return. Each part of the results gets an entry in the Delegation's status. Small
// texts are in the entry, everything else is in ConfigMaps or in a bucket. What isn't kept is marked, with the way to
// get it.
package results

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Part is one part of what an agent returned: content or a link.
type Part struct {
	wire.ArtifactPart
	// ArtifactID is empty for a part of a message.
	ArtifactID string
	// Title is the agent's name for the part; empty if it has none.
	Title string
	// IsMain says that the part is the main result.
	IsMain bool
	// isQuestion says that the part belongs to the message with which the agent asks.
	isQuestion bool
}

// maxLink is the longest link that an entry holds, in bytes. A longer one is kept as content.
const maxLink = 8 << 10

// maxMediaType is how many bytes of the media type in a data: URL are kept.
const maxMediaType = 128

// Collect returns the parts of a task's artifacts, message and result metadata, or those of a direct response. It
// leaves out a message that repeats an artifact, and marks the main result. The model's steps come after its output, so
// that the output gets the plain names, and the room if there isn't enough for both.
func Collect(ex *wire.Result) []Part {
	if ex.Task == nil {
		output, steps := separateSteps(readParts("", "response", ex.DirectMessageParts))
		markMain(output)
		return slices.Concat(output, steps)
	}
	var artifacts []Part
	for _, a := range ex.Task.Artifacts {
		artifacts = append(artifacts, readParts(a.ID, a.Name, a.Parts)...)
	}
	artifacts, steps := separateSteps(artifacts)
	texts := map[string]bool{}
	for _, p := range slices.Concat(artifacts, steps) {
		texts[digestText(p)] = true
	}
	message := slices.DeleteFunc(Join(readParts("", "message", ex.Task.MessageParts)), func(p Part) bool {
		return p.URL == "" && texts[digestText(p)]
	})
	metadata := readParts("", "", ex.Task.ResultMetadata)
	if ex.Task.State.Interrupted() {
		for i := range message {
			message[i].isQuestion = true
		}
		return slices.Concat(message, artifacts, steps, metadata) // the question comes first, with the calls that it is about
	}
	message, messageSteps := separateSteps(message)
	if !markMain(artifacts) {
		markMain(message)
	}
	return slices.Concat(artifacts, message, steps, messageSteps, metadata)
}

// separateSteps returns what the model finally said, and the steps that led there: its thoughts, its tool calls, and
// everything that it said before a tool call. It joins the pieces of each.
func separateSteps(parts []Part) (output, steps []Part) {
	lastCall := -1
	for i, p := range parts {
		if p.Kind == wire.PartToolCall || p.Kind == wire.PartToolResult {
			lastCall = i
		}
	}
	for i, p := range parts {
		if i <= lastCall || p.Kind != "" {
			steps = append(steps, p)
		} else {
			output = append(output, p)
		}
	}
	return Join(output), Join(steps)
}

// markMain marks the last prose as the main result, or else the last other text, such as JSON or CSV. It reports
// whether there is one.
func markMain(output []Part) bool {
	main := -1
	for i, p := range output {
		isText := isPlain(p) && len(bytes.TrimSpace(p.Content)) > 0 && !isMetadata(p)
		if isText && (main < 0 || isProse(p) || !isProse(output[main])) {
			main = i
		}
	}
	if main >= 0 {
		output[main].IsMain = true
	}
	return main >= 0
}

func isMetadata(p Part) bool { return p.ArtifactID == "" && p.Filename == metadataName }

// IsMetadata reports whether an entry has the metadata of a task or a response, and not something that the agent said.
func IsMetadata(entry v1alpha1.ArtifactStatus) bool {
	return entry.ArtifactID == "" && entry.Name == metadataName
}

func isProse(p Part) bool {
	return slices.Contains([]string{"", "text/plain", "text/markdown"}, bareType(p.MediaType))
}

func readParts(artifactID, title string, parts []wire.ArtifactPart) []Part {
	var out []Part
	for _, part := range parts {
		if len(part.Content) == 0 && part.URL == "" && part.Filename == "" && artifactID == "" {
			continue // agents send messages with an empty text
		}
		name := cmp.Or(part.Filename, string(part.Kind), title)
		out = append(out, Part{ArtifactPart: readLink(part), ArtifactID: artifactID, Title: name})
	}
	return out
}

// Join joins the pieces of a text that arrived as several parts. Some agents return one part, or even one artifact, per
// word. Only plain text and Markdown are joined: two CSV tables aren't one. Files stay apart, and so do parts with
// different names or different metadata.
func Join(parts []Part) []Part {
	var out []Part
	pieces := 0
	for _, p := range parts {
		switch last := len(out) - 1; {
		case last < 0 || !isContinuation(out[last], p):
			p.Content = slices.Clip(p.Content) // the next append must not write into the response
			out, pieces = append(out, p), 1
		case pieces > 1 && p.ArtifactID != out[last].ArtifactID && bytes.Equal(p.Content, out[last].Content):
			// Some agents end a stream with the complete text.
		default:
			out[last].Content = append(out[last].Content, p.Content...)
			pieces++
		}
	}
	return out
}

func isContinuation(a, b Part) bool {
	isPiece := func(p Part) bool { return isProse(p) && p.Text && p.URL == "" && p.Filename == "" }
	return isPiece(a) && isPiece(b) && a.Title == b.Title && a.MediaType == b.MediaType && a.Kind == b.Kind &&
		a.MetadataDigest == b.MetadataDigest
}

// readLink turns a data: URL (RFC 2397) into its content, and a link that is too long for an entry into a text.
func readLink(part wire.ArtifactPart) wire.ArtifactPart {
	if content, mediaType, ok := decodeDataURL(part.URL); ok {
		mediaType = truncateText([]byte(mediaType), maxMediaType)
		part.URL, part.Content, part.MediaType = "", content, cmp.Or(part.MediaType, mediaType)
	} else if len(part.URL) > maxLink {
		return turnLinkIntoText(part)
	} else {
		return part
	}
	part.Text = wire.IsText(part.MediaType, part.Filename, part.Content)
	return part
}

func turnLinkIntoText(part wire.ArtifactPart) wire.ArtifactPart {
	part.URL, part.Content, part.MediaType = "", []byte(part.URL), "text/uri-list"
	part.Text = wire.IsText(part.MediaType, part.Filename, part.Content)
	return part
}

func decodeDataURL(link string) (content []byte, mediaType string, ok bool) {
	scheme, rest, _ := strings.Cut(link, ":")
	head, data, hasData := strings.Cut(rest, ",")
	text, err := url.PathUnescape(data)
	if !strings.EqualFold(scheme, "data") || !hasData || err != nil {
		return nil, "", false
	}
	head, isBase64 := strings.CutSuffix(head, ";base64")
	if head == "" || head[0] == ';' {
		head = "text/plain" + head
	}
	if !isBase64 {
		return []byte(text), head, true
	}
	content, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "="))
	return content, head, err == nil
}

func digest(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

// digestText identifies a text without regard to the space around it.
func digestText(p Part) string { return digest(bytes.TrimSpace(p.Content)) }

var (
	// unsafe are the characters that a ConfigMap doesn't allow in a key.
	unsafe = regexp.MustCompile(`[^-._a-zA-Z0-9]+`)
	// extension matches a file's extension, but not the end of "Report v1.2".
	extension = regexp.MustCompile(`\.[0-9]{0,9}[a-zA-Z][a-zA-Z0-9]{0,9}$`)
	// device names can't be files on Windows, with any extension.
	device = regexp.MustCompile(`(?i)^(con|prn|aux|nul|com[0-9]|lpt[0-9])(\..*)?$`)
)

// maxName leaves room for a number and an extension below the 253 bytes of a key.
const maxName = 200

// extensions by media type. The mime package reads them from the machine, so that names would depend on the image.
var extensions = map[string]string{
	"application/gzip": ".gz", "application/json": ".json", "application/pdf": ".pdf", "application/xml": ".xml",
	"application/yaml": ".yaml", "application/zip": ".zip", "audio/mpeg": ".mp3", "audio/wav": ".wav",
	"image/gif": ".gif", "image/jpeg": ".jpg", "image/png": ".png", "image/svg+xml": ".svg", "image/webp": ".webp",
	"text/calendar": ".ics", "text/csv": ".csv", "text/html": ".html", "text/markdown": ".md",
	"text/plain": ".txt", "text/xml": ".xml", "video/mp4": ".mp4",
	"application/vnd.openxmlformats-officedocument.presentationml.presentation": ".pptx",
	"application/vnd.openxmlformats-officedocument.spreadsheetml.sheet":         ".xlsx",
	"application/vnd.openxmlformats-officedocument.wordprocessingml.document":   ".docx",
}

// namer gives parts names that are valid for files and ConfigMap keys, and unique even if case is ignored.
type namer map[string]int

// name returns the name of a part, and as its title the agent's name if that had to be changed.
func (n namer) name(p Part) (name, title string) {
	if uuid.Validate(p.ArtifactID) == nil {
		p.ArtifactID = "" // a generated id makes a poor name
	}
	original := cmp.Or(p.Title, p.ArtifactID, "artifact")
	file := unsafe.ReplaceAllString(path.Base(strings.ReplaceAll(original, `\`, "/")), "-")
	ext := extension.FindString(file)
	stem := strings.Trim(strings.TrimSuffix(file, ext), ".-")
	if stem+ext != original {
		title = original
	}
	stem = cmp.Or(stem[:min(len(stem), maxName)], "artifact")
	if device.MatchString(stem) {
		stem = "artifact-" + stem
	}
	ext = cmp.Or(ext, extensions[bareType(p.MediaType)])
	for name = stem + ext; n[strings.ToLower(name)] > 0; {
		// The number goes on from the last one, so that a thousand parts of one name don't take a million steps.
		base := strings.ToLower(stem + ext)
		n[base]++
		name = fmt.Sprintf("%s-%d%s", stem, n[base], ext)
	}
	n[strings.ToLower(name)] = 1
	return name, title
}

// bareType returns a media type without its parameters. Every kind of JSON is application/json.
func bareType(mediaType string) string {
	kind, _, _ := strings.Cut(strings.ToLower(mediaType), ";")
	if kind = strings.TrimSpace(kind); strings.HasSuffix(kind, "+json") {
		return "application/json"
	}
	return kind
}
