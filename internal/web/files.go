// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/url"
	"path"
	"strconv"
	"strings"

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
	// Name identifies the part. For a result it is the stored name, which can differ from Label.
	Name string
	Size int64
	// Link downloads the content.
	Link string
	// URL is set instead of Link if the part is itself a link. The server never follows it.
	URL string
	// Problem explains why the content is missing.
	Problem string
	// Note replaces Problem for an input that has nothing to display, as before its message is sent.
	Note string
	// Warning describes results that weren't stored. An entry with a warning has no other fields.
	Warning string
	// Markdown is the rendered content of a result. It is empty if the content is displayed literally.
	Markdown template.HTML
	// Unformatted is true for Markdown that exceeds a limit of the page.
	Unformatted bool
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
	isResult  bool
	mediaType string
	fileName  string
	read      func() ([]byte, error)
	// check fails if the content is gone, without reading it. It is nil if the size isn't known in advance.
	check   func() error
	content []byte
}

// Label returns the name that the user sees.
func (f file) Label() string { return cmp.Or(f.fileName, f.Name) }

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
		f.isResult = source == finalResults && !state.IsAsking(d)
		if isMarkdownResult(d, *f) {
			f.Markdown = v.markdown.render(f.Text())
			f.Unformatted = f.Markdown == "" && strings.TrimSpace(f.Text()) != ""
		}
	}

	return append(dropRepeatedCalls(files), notes...)
}

// isMarkdownResult reports whether a file is rendered as Markdown. No part of a question ever is: rendering drops
// characters, so the user could approve a different command than the agent will run.
func isMarkdownResult(d *v1alpha1.Delegation, f file) bool {
	if !f.isResult {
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

// loadContent reads a file if the page has room for it, and otherwise only checks that it can be downloaded.
func (v *visit) loadContent(f *file) {
	fits := f.Size <= maxFileBytes && v.previewBytes+f.Size <= maxPageBytes
	if !fits {
		if f.check != nil {
			f.noteError(f.check())
		}
		return
	}

	content, err := f.read()
	if err != nil {
		f.noteError(err)
		return
	}

	f.Size = int64(len(content)) // an input's size isn't known in advance
	v.previewBytes += f.Size
	if f.Size <= maxFileBytes {
		f.content = content
	}
}

// noteError replaces the file's link with the cause. The error may be nil.
func (f *file) noteError(err error) {
	if err == nil {
		return
	}

	f.Link = ""
	f.Problem = describeReadError(err)
	if note, ok := errors.AsType[noContentError](err); ok {
		f.Note = string(note)
	}
}

func describeReadError(err error) string {
	switch {
	case apierrors.IsForbidden(err):
		return "you may not get configmaps here; ask for the view role"
	case apierrors.IsNotFound(err):
		return "its content has been deleted (" + err.Error() + ")"
	}
	return err.Error()
}

// listFiles returns the files of a source without their content. If some are missing, it returns the rest and an error.
func (v *visit) listFiles(ctx context.Context, d *v1alpha1.Delegation, source string) ([]file, error) {
	if source == sentParts {
		return v.listInputs(ctx, d), nil
	}

	stored := storedResults(d, source)
	reader := results.NewReader(v.client, v.bucket, v.Namespace)

	entries := results.List(stored)
	fileNames := results.FileNames(entries)

	var files []file
	for i, entry := range entries {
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
			fileName:  fileNames[i],
			read:      func() ([]byte, error) { return v.readResult(ctx, reader, entry) },
			check:     func() error { return v.noteResultError(entry, reader.Check(ctx, entry)) },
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
	return content, v.noteResultError(entry, err)
}

// noteResultError is like noteReadError, and returns the error. The page's version already covers the entry itself.
func (v *visit) noteResultError(entry v1alpha1.ArtifactStatus, err error) error {
	if !entry.Expired && !entry.Truncated {
		v.noteReadError(err)
	}
	return err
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
