// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const pushURL = "http://192.0.2.101/push"

// pushScenarios offer push notifications to an agent that refuses their URL with InvalidParams.
var pushScenarios = map[string]func(*world){
	"refused push URL neither fails a job nor repeats its message": func(w *world) {
		a := w.setUp(traits{screensPushURLs: true})

		for _, name := range []string{"pay", "ship"} {
			a.submit(books, script{Name: name, Work: time.Minute})
			w.expectEnd(books, name, 2*time.Minute, v1alpha1.PhaseCompleted)
		}

		a.expectArrivals(2)
		allowed, _ := a.listRequests()
		offers := len(slices.DeleteFunc(allowed, func(r request) bool { return !r.hasPushURL() }))
		w.expect(offers == 1, "the agent got %d offers; want 1", offers)
	},
	"refused push URL doesn't fail a replay": func(w *world) {
		a := w.setUp(traits{screensPushURLs: true, deduplicates: true, lookup: v1alpha1.LookupNone})
		a.loseNextResponse()

		a.submit(books, script{Name: "pay", Work: time.Minute})

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
		a.expectStartedTasks(1)
	},
}

func offerPush(delegation types.UID) *a2a.PushConfig {
	return &a2a.PushConfig{ID: string(delegation), URL: pushURL}
}

func (c call) hasPushURL() bool { return strings.Contains(c.params.Raw, pushURL) }
