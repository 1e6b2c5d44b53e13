// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/url"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file recognizes a form that is submitted twice, as by a double click. The browser shows only the second
// response, so that has to be the outcome of the first. The evidence is in the cluster, where every replica finds it.

// formHandler handles one kind of form about a Delegation.
type formHandler struct {
	submit func(ctx context.Context, name string, form url.Values) error
	// hasTakenEffect reports whether an earlier submission of the same form was stored.
	hasTakenEffect func(ctx context.Context, d *v1alpha1.Delegation, form url.Values) bool
}

// submitOnce submits a form, and succeeds if it has taken effect before or meanwhile.
func (v *visit) submitOnce(ctx context.Context, handler formHandler, name string, form url.Values) error {
	isRepeated := func() bool {
		d, err := v.getDelegation(ctx, name)
		return err == nil && handler.hasTakenEffect(ctx, d, form)
	}
	if isRepeated() {
		return nil
	}

	err := handler.submit(ctx, name, form)
	if err != nil && isRepeated() {
		return nil
	}
	return err
}

// Nonce returns the random value that tells a form from the same form on another page. A refused form keeps its own.
func (v *visit) Nonce() string {
	return cmp.Or(v.Request.PostForm.Get("nonce"), rand.Text())
}

// messageIDOf returns the messageId for what a form creates. It is the same only for the same input on the same page.
func messageIDOf(form url.Values) string {
	if form.Get("nonce") == "" {
		return uuid.NewString()
	}
	return uuid.NewSHA1(uuid.Nil, []byte(form.Encode())).String()
}

func (v *visit) hasReplied(ctx context.Context, job *v1alpha1.Delegation, form url.Values) bool {
	return compose.HasReply(ctx, v.client, job, form.Get("digest"), messageIDOf(form))
}

func (v *visit) hasDecided(_ context.Context, d *v1alpha1.Delegation, form url.Values) bool {
	resolution := d.Spec.Resolution
	if resolution == nil || form.Get("attempt") != attemptID(d, resolution.Attempt) {
		return false
	}

	decision := parseDecision(form)
	decision.Author = v.User
	lacksTask := decision.Action == v1alpha1.ResolutionAdopt && decision.TaskID == ""
	return !lacksTask && decision.IsInSpec(d, resolution.Attempt)
}

// attemptID identifies the attempt that a decision is about.
func attemptID(d *v1alpha1.Delegation, attempt int32) string {
	return string(d.UID) + "/" + strconv.Itoa(int(attempt))
}

func (v *visit) hasActed(_ context.Context, d *v1alpha1.Delegation, form url.Values) bool {
	seen := form.Get("seen")

	switch form.Get("action") {
	case state.ActionCancel:
		return d.Spec.Cancel && strings.HasPrefix(seen, string(d.UID))
	case state.ActionDone:
		decision := parseDecision(form)
		decision.Author = v.User
		return seen == compose.FailureID(d) && decision.IsInSpec(d, record.Read(d).LatestAttempt())
	case state.ActionRetry:
		return compose.Retry{Failure: seen, Author: v.User}.IsInSpec(d)
	default:
		return false
	}
}
