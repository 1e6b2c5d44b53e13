// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

var errFormTooLarge = apierrors.NewRequestEntityTooLargeError(
	fmt.Sprintf("the web UI accepts forms of up to %d MiB, after URL encoding", maxFormBytes>>20))

type errorPage struct {
	Cause  string
	Remedy string
	// Job is the name of a job to link to, if any.
	Job string
}

// showError responds with an error page instead of the requested one.
func (v *visit) showError(cause error) {
	v.status = httpStatus(cause)
	if v.status == http.StatusUnauthorized {
		v.w.Header().Set("WWW-Authenticate", "Bearer")
	}

	title, remedy := explainStatus(v.status)
	if errors.Is(cause, errNoNamespace) {
		title = "The namespace " + v.Namespace + " doesn't exist"
		remedy = "Check its spelling, or choose another namespace."
	}
	if v.status == http.StatusUnauthorized && v.Request.Method == http.MethodPost {
		remedy = "It may have expired. Log in again in another tab, and then reload this one to resubmit the form."
	}

	if err := v.render("error", title, errorPage{Cause: cause.Error(), Remedy: remedy}); err != nil {
		http.Error(v.w, err.Error(), http.StatusInternalServerError)
	}
}

func httpStatus(err error) int {
	if errors.Is(err, errNoNamespace) {
		return http.StatusNotFound
	}

	var status apierrors.APIStatus
	if errors.As(err, &status) && status.Status().Code >= http.StatusBadRequest {
		return int(status.Status().Code)
	}
	return http.StatusBadGateway
}

func explainStatus(status int) (title, remedy string) {
	switch status {
	case http.StatusUnauthorized:
		return "The cluster doesn't accept your login", "It may have expired. Log in again."
	case http.StatusForbidden:
		return "You may not read this", "Check the namespace's spelling, or ask an administrator for the view role in it."
	case http.StatusNotFound, http.StatusBadRequest:
		return "Not found", "Check the address. The object may have been deleted."
	case http.StatusRequestEntityTooLarge:
		return "Nothing was sent, because the form is too large", "Go back and shorten the text."
	default:
		return "The cluster can't be read", "Reload the page to try again."
	}
}

// refuse records why a form failed, for the page that is rendered next.
func (v *visit) refuse(err error) {
	if refusal := describeRefusal(err); refusal != "" {
		v.status = http.StatusForbidden
		v.Problem = "Nothing was sent, because you may not do this: " + refusal
		return
	}

	v.status = http.StatusConflict
	v.Problem = "Nothing was sent: " + err.Error()

	var transportErr *url.Error
	inDoubt := errors.As(err, &transportErr) || apierrors.IsTimeout(err) || apierrors.IsInternalError(err)
	if inDoubt {
		v.Problem = "The cluster didn't confirm your input. Check below whether it arrived: " + err.Error()
	}
}

// describeRefusal explains a denial by RBAC or an admission policy. It returns "" for any other error.
func describeRefusal(err error) string {
	if !apierrors.IsForbidden(err) {
		return ""
	}

	if _, reason, byPolicy := strings.Cut(err.Error(), " denied request: "); byPolicy {
		return reason
	}
	return "Ask an administrator: a reply requires the delegation-operator-approver role, " +
		"and all other actions require the edit role. The cluster says: " + err.Error()
}
