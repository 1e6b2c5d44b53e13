// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestFromResults(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	for _, job := range []*v1alpha1.Delegation{
		s.Message("web", "Review").Build(),
		s.Message("api", "Review").Build(),
		s.ReplyTo("api-reply-1", "api", harness.AnyDigest, "yes").Build(),
	} {
		job.Labels = map[string]string{"batch": "reviews"}
		s.Create(job)
	}
	s.Create(s.Message("unrelated", "Review").Build())
	const create = "create sum --agent finance --text Summarize --from-results batch=reviews --max-failed 1 --label batch=reviews"
	want := &v1alpha1.ResultsReference{Delegations: []string{"api", "web"}, MaxFailed: 1}

	requireOutput(t, s, create, exitSuccess, "created")

	t.Run("writes the names of the selected jobs, without replies", func(t *testing.T) {
		assert.Equal(t, "resultsOf", s.In(t).Get("sum").Spec.Message.ResultsOf(), want)
	})
	t.Run("doesn't select its own job when it is repeated", func(t *testing.T) {
		expectOutput(t, s.In(t), create, exitSuccess, "unchanged")
	})
	t.Run("is shown by describe", func(t *testing.T) {
		expectOutput(t, s.In(t), "describe sum", exitSuccess, "the results of 2 jobs (api, web; 1 may fail)")
	})
	t.Run("is kept by a copy", func(t *testing.T) {
		requireOutput(t, s.In(t), "create again --from sum", exitSuccess, "created")
		assert.Equal(t, "resultsOf", s.In(t).Get("again").Spec.Message.ResultsOf(), want)
	})

	for flags, wantError := range map[string]string{
		"--from-results batch=typo":                                 "create the jobs first",
		"--from-results batch=reviews --max-failed 2":               "set --max-failed to less than 2",
		"--from-results batch=reviews --max-failed -1":              "specify a number",
		"--from-results batch=reviews --from-results batch=reviews": "only one batch",
		"--from-results ==":                                         "KEY=VALUE",
		"--text a --max-failed 1":                                   "without --from-results",
	} {
		t.Run("refuses "+flags, func(t *testing.T) {
			expectOutput(t, s.In(t), "create x --agent finance "+flags, exitError, wantError)
		})
	}
}

func TestSummaryGetsEachTextOfAResultAndTheNamesOfTheRest(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	summarizer := startScripted(t, s)
	reviewer := harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
		task := a2a.NewSubmittedTask(call, call.Message)
		task.Status.State = a2a.TaskStateCompleted
		task.Artifacts = []*a2a.Artifact{
			{ID: "1", Name: "answer", Parts: a2a.ContentParts{a2a.NewTextPart("The review is attached.")}},
			{ID: "2", Name: "review", Parts: a2a.ContentParts{a2a.NewDataPart(map[string]any{"leaks": 1})}},
			{ID: "3", Name: "chart.png", Parts: a2a.ContentParts{a2a.NewRawPart([]byte{0x89, 0xff})}},
		}
		return task
	})
	s.Create(s.RemoteAgent(reviewer).Named("reviewer").Build())
	requireOutput(t, s, "create web --agent reviewer --text Review --label batch=1 --wait", exitSuccess)
	requireOutput(t, s, "create shop --agent finance --text shop --label batch=1 --not-before 1h", exitSuccess)

	requireOutput(t, s, "create sum --agent finance --text sum --from-results batch=1 --max-failed 1", exitSuccess)
	s.AwaitReason("sum", v1alpha1.ReasonWaitingForDelegation)
	expectOutput(t, s, "describe sum", exitSuccess, "inputs 1 of 2 done, 0 failed")

	requireOutput(t, s, "cancel shop", exitSuccess)
	s.AwaitPhase("sum", v1alpha1.PhaseCompleted)

	assert.Equal(t, "the joined results", summarizer.Tasks("sum")[0].Parts[1],
		`{"results":[{"name":"web","text":"The review is attached.","attachments":[{"name":"review.json","text":"{\"leaks\":1}"}],`+
			`"omitted":["chart.png"]}],"failed":["shop"]}`)
}

func TestResultIsPassedOnByTheNameThatUsersSee(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	reader := startScripted(t, s)
	writer := harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
		task := a2a.NewSubmittedTask(call, call.Message)
		task.Status.State = a2a.TaskStateCompleted
		task.Artifacts = []*a2a.Artifact{{ID: "1", Name: "請求書.txt", Parts: a2a.ContentParts{a2a.NewTextPart("10 EUR")}}}
		return task
	})
	s.Create(s.RemoteAgent(writer).Named("writer").Build())
	requireOutput(t, s, "create main --agent writer --text Write --wait", exitSuccess)

	requireOutput(t, s, "create next --agent finance --text next --from-artifact main/請求書.txt --wait", exitSuccess)

	assert.Contains(t, "the message", strings.Join(reader.Tasks("next")[0].Parts, " "), "10 EUR")
}
