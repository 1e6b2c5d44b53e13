// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/harness"
)

// TestDailyWork runs each job of docs/daily-work.md, and each example of docs/plugin.md, in a shell and a namespace of
// its own, with only the section Prepare before it. Of the demo the pages need only the control plane and the operator.
func TestDailyWork(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const prepare, uninstall, finish = "Prepare", "Upgrade, clean up and uninstall", "Finish"
	s := ownCluster(t).Space(t)
	// One job applies this policy. kube-apiserver may crash if it compiles a policy while the other jobs are running.
	s.Kubectl("apply", "-k", filepath.Join(harness.Root(t), "config/policy"))
	s.AwaitApproverPolicy()
	s.StartManager("--namespaces", "")
	cache := t.TempDir()
	openTerminal := func(t *testing.T) *harness.Terminal {
		term := s.Space(t).OpenTerminal()
		term.Paste(fmt.Sprintf("export KUBECACHEDIR=%q", cache)) // saves each job the discovery of the API
		term.RunJobs(prepare)
		return term
	}

	// With t.Parallel the jobs would take the places of the other tests. The limit keeps two cores responsive.
	var running sync.WaitGroup
	places := make(chan struct{}, 6)
	skipped := []string{prepare, uninstall, finish, harness.LargeResultJob, harness.ConfidentialJob, harness.ChannelJob}
	jobs := slices.Concat(harness.ReadSections(t, "docs/plugin.md"), harness.ReadSections(t, harness.DailyWork))
	for _, job := range slices.Backward(jobs) { // the slow jobs are in the second half of the page
		if slices.Contains(skipped, job.Title) {
			continue
		}
		places <- struct{}{}
		running.Go(func() {
			defer func() { <-places }()
			t.Run(job.Title, func(t *testing.T) {
				term := openTerminal(t)
				term.Run(job.Blocks...)
				term.RunJobs(finish)
			})
		})
	}
	defer running.Wait()
	t.Run(uninstall, func(t *testing.T) {
		term, blocks := openTerminal(t), harness.ReadJob(t, uninstall).Blocks
		term.Run(blocks[:len(blocks)-1]...)
		running.Wait() // the last block removes the operator
		term.Run(blocks[len(blocks)-1])
		term.RunJobs(finish)
	})
}
