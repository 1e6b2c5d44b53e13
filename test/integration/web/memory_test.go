// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestConcurrentVisitsOfALargeConversationTakeLittleMemory(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	text := strings.Repeat("x", 250<<10)
	for i := range 20 {
		d := s.Delegation(fmt.Sprint("d-", i)).Build()
		d.Spec.Message.Parts = []v1alpha1.Part{{Text: &text}, {Text: &text}, {Text: &text}}
		if i > 0 {
			d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "d-0"}}
		}
		s.Create(d)
	}
	root, process := s.startWebUI("--shared=127.0.0.1:0")
	ben := bearer("ben")

	var visits sync.WaitGroup
	for range 8 {
		visits.Go(func() {
			got := request(t, root+"conversation/"+s.Namespace+"/d-0", "", ben)
			expectResponse(t, got, http.StatusOK, "more messages don't fit")
		})
	}
	visits.Wait()

	peak := process.PeakMemory() >> 20
	t.Logf("peak memory: %d MiB", peak)
	if peak > 300 {
		t.Errorf("the web UI took %d MiB, want at most 300", peak)
	}
}
