// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file answers the refresh of an unchanged page with 304 Not Modified. A list is cheap to render, so its ETag is
// the hash of its HTML. A page with a job's content derives its ETag from the index, before it reads anything. If the
// index lags, the content is therefore newer than the ETag, and the page is merely sent once more.

const (
	// clockStep is how often a displayed duration makes a page outdated. page.js refreshes a running job that often.
	clockStep = 5 * time.Second
	// rereadInterval is how long a page stays current if some of its content couldn't be read.
	rereadInterval = time.Minute
)

func coarseNow() time.Time {
	return time.Now().Truncate(clockStep)
}

// pageVersion lists the facts that determine what a page shows.
type pageVersion []any

func (p *pageVersion) add(facts ...any) {
	*p = append(*p, facts...)
}

func (p *pageVersion) addDelegations(list ...*v1alpha1.Delegation) {
	for _, d := range list {
		p.add(d.Namespace, d.Name, d.ResourceVersion)
	}
}

// etag is weak, because a proxy that compresses the page would weaken it anyway.
func (p *pageVersion) etag(more ...any) string {
	hash := sha256.New()
	_, _ = fmt.Fprintln(hash, *p...)
	_, _ = fmt.Fprintln(hash, more...)
	return fmt.Sprintf(`W/"%x"`, hash.Sum(nil)[:16])
}

// setVersion records the version of the page, and reports whether the browser already has it. A nil version is unknown.
func (v *visit) setVersion(version pageVersion) (unchanged bool) {
	if version == nil || v.Request.Method != http.MethodGet {
		return false
	}

	version.add(v.User)
	v.etag = version.etag()
	v.shortLivedETag = version.etag(time.Now().Truncate(rereadInterval).Unix())

	return v.browserHas(v.etag) || v.browserHas(v.shortLivedETag)
}

func (v *visit) browserHas(etag string) bool {
	return v.Request.Header.Get("If-None-Match") == etag
}

// noteReadError keeps a page from staying current for long if it lacks content that another attempt may get.
func (v *visit) noteReadError(err error) {
	isLasting := apierrors.IsNotFound(err) || apierrors.IsForbidden(err)
	if err != nil && !isLasting {
		v.etag = v.shortLivedETag
	}
}

// ETag returns the version of a page that has called setVersion, and otherwise "". page.js sends it with a refresh.
func (v *visit) ETag() string {
	if v.status != http.StatusOK {
		return ""
	}
	return v.etag
}

// sendNotModified passes the header's count to page.js, so that another job's question doesn't resend a large result.
func (v *visit) sendNotModified() error {
	v.w.Header().Set("Waiting-Count", strconv.Itoa(v.Waiting))
	v.w.Header().Set("ETag", v.Request.Header.Get("If-None-Match"))
	v.w.WriteHeader(http.StatusNotModified)
	return nil
}
