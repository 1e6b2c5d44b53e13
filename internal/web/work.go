// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// pageSize limits every list on a page.
const pageSize = 100

// work is the "Jobs" page.
type work struct {
	Groups []group
	Total  int
	Ahead  map[string]int
	// FailedElsewhere counts the failed jobs that the filter "Failed" omits, because they wait for a decision.
	FailedElsewhere int
	// Previous and Next are page numbers, or 0 if there is no such page.
	Previous int
	Next     int
}

func (v *visit) showWork(context.Context) error {
	query := v.Request.Form
	selector, err := labels.Parse(query.Get("label"))
	if err != nil {
		selector = labels.Nothing()
		v.status = http.StatusBadRequest
		v.Static = true
		v.Problem = "The label filter is invalid. Use comma-separated KEY=VALUE pairs, such as batch=september."
	}

	page := work{Ahead: v.index.jobsAhead()}
	page.Groups = groupByStage(v.index.list(), func(d *v1alpha1.Delegation) bool {
		return matchesSearch(d, query) && selector.Matches(labels.Set(d.Labels))
	})

	stage := query.Get("show")
	if stage == page.Groups[state.StageFailed].Stage {
		page.FailedElsewhere = countAwaitingVerification(page.Groups[state.StageWaiting].Rows)
	}

	for i, g := range page.Groups {
		page.Total += g.Count
		if stage != "" && stage != g.Stage {
			page.Groups[i].Rows = nil
		}
	}

	number, _ := strconv.Atoi(query.Get("page"))
	page.paginate(number)

	return v.render("work", "Jobs", page)
}

func countAwaitingVerification(jobs []*v1alpha1.Delegation) (count int) {
	for _, d := range jobs {
		if state.AwaitsVerification(d) {
			count++
		}
	}
	return count
}

func matchesSearch(d *v1alpha1.Delegation, query url.Values) bool {
	if agent := query.Get("agent"); agent != "" && agent != d.Spec.AgentRef.Name {
		return false
	}

	words := strings.Fields(strings.ToLower(query.Get("q")))
	if len(words) == 0 {
		return true
	}

	texts := []string{d.Name, d.Spec.AgentRef.Name, leadText(d), d.Status.Summary, state.StatusMessage(d)}
	text := strings.ToLower(strings.Join(texts, " "))

	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// paginate keeps only the rows of the given page, counting from 1, or of the nearest page that exists.
func (w *work) paginate(number int) {
	rows := 0
	for _, g := range w.Groups {
		rows += len(g.Rows)
	}
	number = max(1, min(number, (rows+pageSize-1)/pageSize))

	start := (number - 1) * pageSize // relative to the current group
	for i, g := range w.Groups {
		clamp := func(row int) int { return min(max(row, 0), len(g.Rows)) }
		w.Groups[i].Rows = g.Rows[clamp(start):clamp(start+pageSize)]
		start -= len(g.Rows)
	}

	w.Previous = number - 1
	if start+pageSize < 0 {
		w.Next = number + 1
	}
}

// LinkWith returns the URL of this list with one parameter changed.
func (v *visit) LinkWith(name string, value any) string {
	query := v.Request.URL.Query()
	query.Del("page")
	query.Set(name, fmt.Sprint(value))
	return "?" + query.Encode()
}
