// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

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
	w      http.ResponseWriter
	client client.WithWatch
	index  *index
	status int
	// permits are the semaphores that reserveRender has acquired.
	permits []*semaphore.Weighted
	// previewBytes counts the content that was read for this page.
	previewBytes int64
	markdown     markdownRenderer
	// waitingElsewhere and otherChanges come from the indexes of the user's other namespaces.
	waitingElsewhere []*v1alpha1.Delegation
	otherChanges     []*atomic.Int64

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
	err := v.Request.ParseForm()
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}

	token := bearerToken(v.Request)
	v.client, err = v.connect(token)
	if err != nil {
		return err
	}

	// The name is looked up even if access is denied, because the user may have signed in with the wrong account.
	err = v.openIndex(ctx, token)
	if err == nil || apierrors.IsForbidden(err) {
		v.User = v.lookUpUser(ctx)
	}
	return err
}

func (v *visit) openIndex(ctx context.Context, token string) (err error) {
	namespace := v.Namespace
	if namespace == "" {
		return nil
	}
	if validation.IsDNS1123Label(namespace) != nil {
		v.Namespace = ""
		return apierrors.NewBadRequest(fmt.Sprintf("%q can't be a namespace: use a-z, 0-9 and hyphens", namespace))
	}

	v.index, err = v.indexes.open(ctx, v.client, token, namespace)
	return err
}

// lookUpUser returns the user's name, which is cached in the index. It is only for display, so errors are ignored.
func (v *visit) lookUpUser(ctx context.Context) string {
	if v.index != nil && v.index.user.Load() != nil {
		return *v.index.user.Load()
	}

	name, err := compose.CurrentUser(ctx, v.client)
	if err == nil && v.index != nil {
		v.index.user.Store(&name)
	}
	return name
}

// preparePage reads the other namespaces, whose waiting jobs the header counts, and waits for a render permit.
func (v *visit) preparePage(ctx context.Context) error {
	if v.index != nil {
		v.readOtherNamespaces(ctx)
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
	if v.index != nil {
		v.Waiting = len(listWaiting(v.index.list())) + len(v.waitingElsewhere)
	}

	var out strings.Builder
	if err := v.templates.ExecuteTemplate(&out, page+".html", v); err != nil {
		return err
	}

	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(v.status)

	// Revealing invisible characters last covers every field, including entities that Markdown has decoded.
	_, _ = io.WriteString(v.w, screen.Reveal(out.String()))
	return nil
}
