// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"mime"
	"net/url"
	"path"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The source of a file is one of these, or the number of a question.
const (
	sentParts    = "sent"
	finalResults = "result"
)

// Content beyond these limits is only offered as a download.
const (
	maxFileBytes = 1 << 20
	maxPageBytes = 4 << 20
)

// file is a part of a message, a question or a result.
type file struct {
	Name string
	Size int64
	// Link downloads the content.
	Link string
	// URL is set instead of Link if the part is itself a link. The server never follows it.
	URL string
	// Problem explains why the content is missing.
	Problem string
	// Warning describes results that weren't stored. An entry with a warning has no other fields.
	Warning string
	// Markdown is the rendered content of a result. It is empty if the content is displayed literally.
	Markdown template.HTML
	// Message is true for the text of a message, which is displayed without a filename.
	Message bool
	// Main is true for the job's main result.
	Main bool
	// Tools is true for the results of tools that didn't meet the job's expectation.
	Tools bool
	// Internal is true for metadata and for the stored request of a form, which aren't displayed as files.
	Internal bool

	// id is the last segment of Link.
	id        string
	mediaType string
	expired   bool
	read      func() ([]byte, error)
	content   []byte
}

// loadFiles returns the files of a source, with as much content as fits on the page. Notes about omissions come last.
func (v *visit) loadFiles(ctx context.Context, d *v1alpha1.Delegation, source string) []file {
	var notes []file
	files, err := v.listFiles(ctx, d, source)
	if err != nil {
		notes = append(notes, file{Warning: err.Error()})
	}

	if len(files) > pageSize {
		problem := fmt.Sprintf("there are %d in all; use %s", len(files), v.prompt.Command("artifacts", d))
		notes = append(notes, file{Name: "More files", Problem: problem})
		files = files[:pageSize]
	}

	for i := range files {
		f := &files[i]
		if f.URL == "" {
			f.Link = v.Link("file", d.Name, source, url.PathEscape(f.id))
			v.loadContent(f)
		}

		f.Message = f.Message && f.Text() != ""
		if isMarkdownResult(d, source, *f) {
			f.Markdown = v.markdown.render(f.Text())
		}
	}

	return append(dropRepeatedCalls(files), notes...)
}

// isMarkdownResult reports whether a file is rendered as Markdown. No part of a question ever is: rendering drops
// characters, so the user could approve a different command than the agent will run.
func isMarkdownResult(d *v1alpha1.Delegation, source string, f file) bool {
	if source != finalResults || state.IsAsking(d) {
		return false
	}
	if f.hasFormat("text/markdown", ".md") {
		return true
	}

	// Models answer in Markdown, but frameworks label it as plain text.
	isAnswer := f.Main || f.Message
	succeeded := d.Status.Phase == v1alpha1.PhaseCompleted
	return succeeded && isAnswer && path.Ext(f.Name) == ".txt"
}

// loadContent reads a file if the page has room for it. An expired file is always read, to get the explanation.
func (v *visit) loadContent(f *file) {
	fits := f.Size <= maxFileBytes && v.previewBytes+f.Size <= maxPageBytes
	if !fits && !f.expired {
		return
	}

	content, err := f.read()
	if err != nil {
		f.Link = ""
		f.Problem = err.Error()
		if apierrors.IsForbidden(err) {
			f.Problem = "you may not get configmaps here; ask for the view role"
		}
		return
	}

	f.Size = int64(len(content)) // an input's size isn't known in advance
	v.previewBytes += f.Size
	if f.Size <= maxFileBytes {
		f.content = content
	}
}

// listFiles returns the files of a source without their content. If some are missing, it returns the rest and an error.
func (v *visit) listFiles(ctx context.Context, d *v1alpha1.Delegation, source string) ([]file, error) {
	if source == sentParts {
		return v.listInputs(ctx, d), nil
	}

	stored := storedResults(d, source)
	reader := results.NewReader(v.client, v.bucket, v.Namespace)

	var files []file
	for _, entry := range results.List(stored) {
		hasMessageName := entry.Name == "message.txt" || entry.Name == "response.txt"
		files = append(files, file{
			Name:      entry.Name,
			Size:      entry.Size,
			URL:       entry.URL,
			Message:   entry.ArtifactID == "" && hasMessageName,
			Main:      source == finalResults && entry.Name == d.Status.Result.Artifact,
			Tools:     entry.IsToolResults(),
			Internal:  compose.Part{ArtifactStatus: entry}.IsInternal(),
			id:        entry.Name,
			mediaType: entry.MediaType,
			expired:   entry.Expired,
			read:      func() ([]byte, error) { return v.readResult(ctx, reader, entry) },
		})
	}

	missing := state.DescribeMissingResults(stored)
	if source == finalResults {
		missing = state.DescribeMissingJobResults(v.prompt, d)
	}
	if missing != "" {
		return files, errors.New(missing)
	}

	return files, nil
}

func (v *visit) readResult(ctx context.Context, reader *results.Reader, entry v1alpha1.ArtifactStatus) ([]byte, error) {
	content, err := reader.Read(ctx, entry)
	if !entry.Expired && !entry.Truncated {
		v.noteReadError(err)
	}
	return content, err
}

func storedResults(d *v1alpha1.Delegation, source string) v1alpha1.Results {
	if source == finalResults {
		return d.Status.Results
	}

	for _, q := range d.Status.Questions {
		if strconv.Itoa(int(q.Number)) == source {
			return q.Results
		}
	}

	return v1alpha1.Results{}
}

// sendFile serves a download. It ignores the agent's media type, so that the browser never runs HTML or SVG.
func (v *visit) sendFile(ctx context.Context) error {
	d, err := v.getDelegation(ctx, v.Request.PathValue("name"))
	if err != nil {
		return err
	}

	id := v.Request.PathValue("file")
	files, err := v.listFiles(ctx, d, v.Request.PathValue("source"))
	at := slices.IndexFunc(files, func(f file) bool { return f.id == id })
	if at < 0 {
		return cmp.Or[error](err, apierrors.NewNotFound(corev1.Resource("file"), id))
	}

	f := files[at]
	f.content, err = f.read()
	if err != nil {
		return err
	}

	header := v.w.Header()
	header.Set("Content-Type", cmp.Or(f.ImageType(), "application/octet-stream"))
	header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": f.Name}))
	header.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	_, _ = v.w.Write(f.content)
	return nil
}
