// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestConcurrentVisitsOfALargeConversationTakeLittleMemory(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	text := strings.Repeat("x", 250<<10)
	for i := range 20 {
		d := s.Delegation(fmt.Sprint("d-", i)).Build()
		if d.Spec.Message.Parts = []v1alpha1.Part{{Text: &text}, {Text: &text}, {Text: &text}}; i > 0 {
			d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "d-0"}}
		}
		s.Create(d)
	}
	root, page := s.startWebUI("--shared=127.0.0.1:0")
	ben := "Authorization: Bearer " + issueToken("ben", time.Hour)
	var visits sync.WaitGroup
	for range 8 {
		visits.Go(func() {
			got := request(t, root+"conversation/"+s.Namespace+"/d-0", "", ben)
			if got.status != http.StatusOK || !strings.Contains(got.body, "more messages don't fit") {
				t.Errorf("status %d; want a page that says that it omits messages", got.status)
			}
		})
	}
	visits.Wait()
	peak := page.PeakMemory() >> 20
	if t.Logf("peak memory: %d MiB", peak); peak > 300 {
		t.Error("the web UI took more than 300 MiB")
	}
}
