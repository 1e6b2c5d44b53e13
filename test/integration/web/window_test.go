// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"net/http"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestPagesSayWhenAJobStarts(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	opens := time.Date(2130, time.January, 7, 2, 0, 0, 0, time.UTC)
	job := s.Delegation("change").With(func(spec *v1alpha1.DelegationSpec) {
		spec.NotBefore = &metav1.Time{Time: opens}
		spec.NotAfter = &metav1.Time{Time: opens.Add(time.Hour)}
	})
	s.createWithStatus(job, v1alpha1.PhasePending, v1alpha1.ReasonWaitingForStart, "")
	link := s.linkOf("ben")

	expectPageText(t, link("work"), "Waiting for start &ensp;1", "not started")
	for _, page := range []string{"work", "conversation/change"} {
		awaitPage(t, link(page), `starts <time datetime="2130-01-07T02:00:00Z">`, `no later than <time datetime="2130-01-07T03:00:00Z">`)
	}
}

func TestQuestionCanOnlyBeRejectedAfterItsWindow(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createAsking("pay", "")
	s.Kubectl("patch", "delegation", "pay", "--type=merge", "-p",
		`{"spec": {"notBefore": "2026-01-01T00:00:00Z", "notAfter": "2026-01-02T00:00:00Z"}}`)
	page := s.linkOf("anna")("inbox/pay")

	awaitPage(t, page, `window closed on <time datetime="2026-01-02T00:00:00Z">`, `value="reject" required>`)

	refused := request(t, page, readHiddenFields(t, page)+"&choice=approve")
	expectResponse(t, refused, http.StatusConflict)
	assert.Omits(t, refused.url, refused.body, `value="approve"`)
}
