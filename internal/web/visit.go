// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/semaphore"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// visit holds the state of one request. Templates read its exported fields.
type visit struct {
	*server
	login
	w http.ResponseWriter
	// index holds the Delegations of the namespace. It is nil unless the user may list them.
	index  *index
	status int
	// permits are the semaphores that reserveRender has acquired.
	permits []*semaphore.Weighted
	// previewBytes counts the content that was read for this page.
	previewBytes int64
	markdown     markdownRenderer
	// waitingElsewhere comes from the indexes of the user's other namespaces.
	waitingElsewhere []*v1alpha1.Delegation
	// etag and shortLivedETag are set by setVersion.
	etag           string
	shortLivedETag string

	Request *http.Request
	// User is the name under which the API server knows the user. It is empty if the lookup failed.
	User string
	// Root is the relative path to the root, so that links work under any prefix.
	Root      string
	Namespace string
	Title     string
	// Page is the name of the template, and Data is its content.
	Page string
	Data any
	// Waiting counts the Delegations that wait for a user, in all namespaces.
	Waiting         int
	InboxIncomplete bool
	// Static is true if the page gets no live updates, because a refresh would fail as the request did.
	Static bool
	// Problem explains why a form was refused.
	Problem string
}

func (s *server) newVisit(w http.ResponseWriter, r *http.Request) *visit {
	depth := strings.Count(r.URL.EscapedPath(), "/") - 1

	return &visit{
		server:    s,
		w:         w,
		status:    http.StatusOK,
		Request:   r,
		Root:      "./" + strings.Repeat("../", depth),
		Namespace: r.PathValue("namespace"),
	}
}

// authorize connects as the user, and fails unless the user can list the namespace's Delegations.
func (v *visit) authorize(ctx context.Context) error {
	if err := v.parseForm(); err != nil {
		return err
	}

	token := bearerToken(v.Request)
	c, err := v.connect(token)
	if err != nil {
		return err
	}
	v.login = newLogin(token, c)

	// The name is looked up even if access is denied, because the user may have signed in with the wrong account.
	err = v.openIndex(ctx)
	if err == nil || apierrors.IsForbidden(err) {
		v.User = v.lookUpUser(ctx)
	}

	if err != nil && v.Request.Method == http.MethodPost {
		v.Problem = "Nothing was sent."
	}
	return err
}

func (v *visit) parseForm() error {
	err := v.Request.ParseForm()
	if err == nil {
		return nil
	}

	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return errFormTooLarge
	}
	return apierrors.NewBadRequest(err.Error())
}

func (v *visit) openIndex(ctx context.Context) (err error) {
	namespace := v.Namespace
	if namespace == "" {
		return nil
	}
	if validation.IsDNS1123Label(namespace) != nil {
		v.Namespace = ""
		return apierrors.NewBadRequest(fmt.Sprintf("%q can't be a namespace: use a-z, 0-9 and hyphens", namespace))
	}

	v.index, err = v.open(ctx, delegationKind)
	return err
}

// open returns the namespace's index for a kind, if the user may list that kind.
func (v *visit) open(ctx context.Context, k *kind) (*index, error) {
	return v.indexes.open(ctx, v.login, indexKey{kind: k, namespace: v.Namespace})
}

// lookUpUser returns the user's name. Pages and cancellations can do without it, so errors are ignored.
func (v *visit) lookUpUser(ctx context.Context) string {
	if name, ok := v.userNames.Get(v.id); ok {
		return name.(string)
	}

	name, err := compose.CurrentUser(ctx, v.client)
	if err == nil {
		v.userNames.Add(v.id, name, indexTTL)
	}
	return name
}

// preparePage counts the waiting jobs of all namespaces for the header, and waits for a render permit.
func (v *visit) preparePage(ctx context.Context) error {
	if v.index != nil {
		v.waitingElsewhere = v.listWaitingElsewhere(ctx)
		v.Waiting = len(v.index.waiting()) + len(v.waitingElsewhere)
	}
	return v.reserveRender(ctx)
}

// Link returns the URL of a page in this namespace.
func (v *visit) Link(page string, below ...string) string {
	return v.Root + strings.Join(append([]string{page, v.Namespace}, below...), "/")
}

// HasPosted reports whether the refused form contained this value.
func (v *visit) HasPosted(name, value string) bool {
	return slices.Contains(v.Request.PostForm[name], value)
}

// getDelegation reads the complete Delegation from the API server.
func (v *visit) getDelegation(ctx context.Context, name string) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	return d, v.client.Get(ctx, client.ObjectKey{Namespace: v.Namespace, Name: name}, d)
}

// redirect keeps the link relative, unlike http.Redirect.
func (v *visit) redirect(link string) error {
	v.w.Header().Set("Location", link)
	v.w.WriteHeader(http.StatusSeeOther)
	return nil
}

func (v *visit) render(page, title string, data any) error {
	v.Page = page
	v.Title = title
	v.Data = data

	var out strings.Builder
	if err := v.templates.ExecuteTemplate(&out, page+".html", v); err != nil {
		return err
	}

	if v.status == http.StatusOK {
		etag := v.etag
		if etag == "" {
			etag = (&pageVersion{out.String()}).etag()
		}

		if v.browserHas(etag) {
			return v.sendNotModified()
		}
		v.w.Header().Set("ETag", etag)
	}

	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(v.status)

	// Revealing invisible characters last covers every field, including entities that Markdown has decoded.
	_, _ = io.WriteString(v.w, screen.Reveal(out.String()))
	return nil
}
