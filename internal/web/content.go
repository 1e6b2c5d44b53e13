// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	_ "image/gif" // the formats that the page shows
	_ "image/jpeg"
	_ "image/png"
	"mime"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The source of a file is one of these, or the number of a question.
const (
	sentParts    = "sent"
	finalResults = "result"
)

// Content beyond these limits is offered as a download only.
const (
	maxFileBytes = 1 << 20
	maxPageBytes = 4 << 20
	maxPixels    = 40_000_000
)

// file is a part of a message or of a result.
type file struct {
	Name string
	Size int64
	// Link downloads the content. URL is set instead if the part is a link, which the server never follows.
	Link, URL string
	// Problem says why the content is missing.
	Problem string
	// Warning is the only field of an entry that says which results the cluster lacks.
	Warning string
	// IsMessage marks the words of a message, which are shown without a file name.
	IsMessage bool
	// IsInternal marks the collection of metadata and the request of a form. The page shows only the calls in them.
	IsInternal bool

	// id is the last segment of Link.
	id, mediaType string
	read          func() ([]byte, error)
	content       []byte
	isExpired     bool
}

// Calls returns the tool calls in the request of a form; nil for any other file.
func (f file) Calls() []forms.Call {
	if form := forms.ByFilename(f.Name); form != nil && f.IsInternal {
		return forms.Read(form, f.content).Calls
	}
	return nil
}

// listFiles returns the files of a source without their content. After an error it returns those that it could list.
func (v *visit) listFiles(ctx context.Context, d *v1alpha1.Delegation, source string) (files []file, err error) {
	if source == sentParts {
		parts := d.Spec.Message.Parts
		for i, p := range parts {
			if i+1 < len(parts) && screen.IsPlainText(p) && *p.Text == compose.FileCaption(parts[i+1]) {
				continue // the next entry shows the name of the file
			}
			files = append(files, file{
				id: strconv.Itoa(i), Name: nameSent(p), URL: ptr.Deref(p.URL, ""), mediaType: p.MediaType,
				IsMessage: p.Filename == "" && (p.Text != nil || p.Data != nil),
				read:      func() ([]byte, error) { return v.readSent(ctx, d, i) },
			})
		}
		return files, nil
	}
	stored, reader := findResults(d, source), results.NewReader(v.client, v.bucket, v.Namespace)
	missing := state.DescribeMissingResults(stored)
	if source == finalResults {
		missing = state.DescribeMissingJobResults(d)
	}
	if missing != "" {
		err = errors.New(missing)
	}
	for _, e := range results.List(stored) {
		files = append(files, file{
			id: e.Name, Name: e.Name, Size: e.Size, URL: e.URL, mediaType: e.MediaType, isExpired: e.Expired,
			IsMessage:  e.ArtifactID == "" && (e.Name == "message.txt" || e.Name == "response.txt"),
			IsInternal: compose.Part{ArtifactStatus: e}.IsInternal(),
			read:       func() ([]byte, error) { return reader.Read(ctx, e) },
		})
	}
	return files, err
}

func nameSent(p v1alpha1.Part) string {
	switch {
	case p.Filename != "":
		return path.Base(p.Filename)
	case p.ValueFrom != nil && p.ValueFrom.ArtifactRef != nil:
		return path.Base(cmp.Or(p.ValueFrom.ArtifactRef.Name, p.ValueFrom.ArtifactRef.Delegation+".txt"))
	case p.ValueFrom != nil:
		return cmp.Or(p.ValueFrom.ConfigMapKeyRef, p.ValueFrom.SecretKeyRef).Key
	}
	return "message"
}

// Why an input isn't shown.
var (
	errNoInputDigest = errors.New("the operator has no record of what the agent got, so today's content isn't shown")
	errInputChanged  = errors.New("it has changed since it was sent; the agent got other content")
)

// readSent returns the content of a message's part. Content from another object needs the digest in the journal.
func (v *visit) readSent(ctx context.Context, d *v1alpha1.Delegation, index int) ([]byte, error) {
	p := d.Spec.Message.Parts[index]
	switch {
	case p.Text != nil:
		return []byte(*p.Text), nil
	case p.Data != nil:
		return p.Data.Raw, nil
	case p.ValueFrom == nil:
		return p.Raw, nil
	case p.ValueFrom.SecretKeyRef != nil:
		return nil, fmt.Errorf("it is in the Secret %s, and this page never reads Secrets", p.ValueFrom.SecretKeyRef.Name)
	}
	digest := findAttempt(d).Inputs[index]
	if digest == "" {
		return nil, errNoInputDigest
	}
	content, err := v.readInput(ctx, p.ValueFrom)
	if err != nil {
		return nil, err
	}
	if message.DigestInput(content) != digest {
		return nil, errInputChanged
	}
	return content, nil
}

// findAttempt returns the attempt that describes what the agent got; the zero Attempt if there is none.
func findAttempt(d *v1alpha1.Delegation) record.Attempt {
	journal := record.Read(d)
	if journal.Attempt == nil || state.HasUncomparedTask(d) {
		return record.Attempt{}
	}
	return *journal.Attempt
}

// readInput returns what a ConfigMap's key or a result has today. For a result that is a link, that is its URL.
func (v *visit) readInput(ctx context.Context, from *v1alpha1.ValueSource) ([]byte, error) {
	if ref := from.ConfigMapKeyRef; ref != nil {
		cm := &corev1.ConfigMap{}
		err := v.client.Get(ctx, client.ObjectKey{Namespace: v.Namespace, Name: ref.Name}, cm)
		return append(cm.BinaryData[ref.Key], cm.Data[ref.Key]...), err
	}
	source, err := v.getDelegation(ctx, from.ArtifactRef.Delegation)
	if err != nil {
		return nil, err
	}
	switch e := source.Status.FindArtifact(from.ArtifactRef.Name); {
	case e == nil:
		return nil, errInputChanged
	case e.URL != "":
		return []byte(e.URL), nil
	default:
		return results.NewReader(v.client, v.bucket, v.Namespace).Read(ctx, *e)
	}
}

func findResults(d *v1alpha1.Delegation, source string) v1alpha1.Results {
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

// loadFiles returns the files of a source, with the content that fits the page. The last entries say what it lacks.
func (v *visit) loadFiles(ctx context.Context, d *v1alpha1.Delegation, source string) []file {
	files, err := v.listFiles(ctx, d, source)
	var notes []file
	if err != nil {
		notes = append(notes, file{Warning: err.Error()})
	}
	if len(files) > pageSize {
		problem := fmt.Sprintf("there are %d in all; use kubectl delegation artifacts", len(files))
		files, notes = files[:pageSize], append(notes, file{Name: "More files", Problem: problem})
	}
	for i := range files {
		f := &files[i]
		if f.URL == "" {
			f.Link = v.Link("file", d.Name, source, url.PathEscape(f.id))
			v.load(f)
		}
		f.IsMessage = f.IsMessage && f.Text() != ""
	}
	return append(files, notes...)
}

// load reads a file's content if the page has room for it. An expired file of any size shows why it is gone.
func (v *visit) load(f *file) {
	if !f.isExpired && (f.Size > maxFileBytes || v.previewBytes+f.Size > maxPageBytes) {
		return
	}
	switch content, err := f.read(); {
	case apierrors.IsForbidden(err):
		f.Link, f.Problem = "", "you may not get configmaps here; ask for the role view"
	case err != nil:
		f.Link, f.Problem = "", err.Error()
	default:
		f.Size = int64(len(content)) // an input's size isn't known before
		if v.previewBytes += f.Size; f.Size <= maxFileBytes {
			f.content = content
		}
	}
}

// sendFile sends a download. It never uses the agent's media type, so that no browser runs HTML or SVG.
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
	content, err := files[at].read()
	if err != nil {
		return err
	}
	h := v.w.Header()
	h.Set("Content-Type", cmp.Or(file{content: content}.ImageType(), "application/octet-stream"))
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": files[at].Name}))
	h.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	_, _ = v.w.Write(content)
	return nil
}

func (f file) hasFormat(mediaType, extension string) bool {
	return strings.HasPrefix(f.mediaType, mediaType) || path.Ext(f.Name) == extension
}

// ImageType returns the media type of an image that is safe to show, judged by its content. Otherwise it is empty.
func (f file) ImageType() string {
	config, format, err := image.DecodeConfig(bytes.NewReader(f.content))
	if err != nil || int64(config.Width)*int64(config.Height) > maxPixels {
		return ""
	}
	return "image/" + format
}

// Text returns the content if it is text. Short JSON is indented; long JSON could grow quadratically.
func (f file) Text() string {
	var indented bytes.Buffer
	if f.hasFormat("application/json", ".json") && f.Size < 1<<10 && json.Indent(&indented, f.content, "", "  ") == nil {
		return indented.String()
	}
	if !utf8.Valid(f.content) || bytes.IndexByte(f.content, 0) >= 0 {
		return ""
	}
	return string(f.content)
}

// Table returns the rows of a CSV file, with the header first; nil for any other file.
func (f file) Table() [][]string {
	if !f.hasFormat("text/csv", ".csv") {
		return nil
	}
	rows, err := csv.NewReader(bytes.NewReader(f.content)).ReadAll()
	if err != nil || len(rows) == 0 || len(rows[0]) > pageSize {
		return nil
	}
	return rows
}

// Host returns the host of the file's URL if the page may link to it.
func (f file) Host() string { return findWebHost(f.URL) }

func findWebHost(link string) string {
	if u, err := url.Parse(link); err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.User == nil {
		return strings.Trim(strconv.QuoteToASCII(u.Host), `"`) // look-alike letters become visible
	}
	return ""
}

// span is a cell of a row of evidence. It is marked if the question has its text.
type span struct {
	Text     string
	IsMarked bool
}

// evidence is a row of a table that was sent to the agent, and that the question refers to.
type evidence struct {
	File   string
	Row    int
	Header []string
	Cells  []span
	// link identifies the file; names can repeat.
	link string
}

// token matches words, ids, dates and amounts of at least five characters.
var token = regexp.MustCompile(`[-\w][-\w./]{3,}\w`)

// findEvidence looks up the question's ids and amounts: tokens with a digit that are a cell in exactly one row.
func findEvidence(question string, sent []file) (isMarked map[string]bool, found []evidence) {
	const maxTokens, maxRows = 200, 3
	words, isMarked := token.FindAllString(question, maxTokens), map[string]bool{}
	for _, f := range sent {
		table := f.Table()
		for _, word := range words {
			if !strings.ContainsAny(word, "0123456789") {
				continue
			}
			hasWord := func(row []string) bool { return slices.Contains(row, word) }
			row := slices.IndexFunc(table, hasWord)
			if row < 1 || slices.ContainsFunc(table[row+1:], hasWord) {
				continue
			}
			i := slices.IndexFunc(found, func(e evidence) bool { return e.link == f.Link && e.Row == row+1 })
			if i < 0 {
				if len(found) == maxRows {
					continue
				}
				i, found = len(found), append(found, evidence{File: f.Name, Row: row + 1, Header: table[0], link: f.Link})
				for _, cell := range table[row] {
					found[i].Cells = append(found[i].Cells, span{Text: cell})
				}
			}
			isMarked[word], found[i].Cells[slices.Index(table[row], word)].IsMarked = true, true
		}
	}
	return isMarked, found
}
