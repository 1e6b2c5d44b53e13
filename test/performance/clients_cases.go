// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

// clientCase compares one use of a client with what a user would type in kubectl for the same effect.
type clientCase struct {
	ours, kubectl action
	// needs runs during the case. Consecutive cases share it.
	needs *service
	// subject names a job that is restored before each run, so that the run can change it.
	subject string
	// batchSize returns how many such jobs a run gets. If it is nil, that is one.
	batchSize func(*clientBench) int
}

// clientCases are the rows of make bench-clients. createJobs and writeManifests provide what they name. The name of any
// object that a case creates must begin with scratchPrefix.
var clientCases = []clientCase{
	{ours: plugin("version"), kubectl: kubectl("version --client")},

	{ours: plugin("get done-job"), kubectl: kubectl("get delegation done-job")},
	{ours: plugin("describe done-job"), kubectl: kubectl("describe delegation done-job")},
	{ours: plugin("describe schedule/nightly"), kubectl: kubectl("describe delegationschedule nightly")},
	{ours: plugin("watch done-job"), kubectl: kubectl("wait delegation/done-job --for=condition=Succeeded")},
	{ours: plugin("result done-job"), kubectl: kubectl(getArtifacts)},
	{ours: plugin("artifacts done-job"), kubectl: kubectl(getArtifacts)},
	{ours: plugin("logs calls-50 --yes"), kubectl: kubectl("get delegation calls-50 -o yaml")},
	{ours: plugin("logs calls-500 --yes"), kubectl: kubectl("get delegation calls-500 -o yaml")},

	{ours: plugin("get"), kubectl: kubectl("get delegations")},
	{ours: plugin("get -o json"), kubectl: kubectl("get delegations -o json")},
	{ours: plugin("get --phase InputRequired"), kubectl: kubectl(getQuestions)},
	{
		ours:      whileBatchFinishes(pluginProgram, "watch -l batch=my-batch"),
		kubectl:   whileBatchFinishes(kubectlProgram, "get delegations -l batch=my-batch --watch"),
		subject:   "my-running",
		batchSize: func(b *clientBench) int { return b.jobs / 5 },
	},

	{ours: plugin("create my-job --agent instant --text Hello"), kubectl: kubectl("create -f job.json")},
	{ours: plugin("refine my-done Shorter"), kubectl: kubectl("create -f refinement.json"), subject: "my-done"},
	{
		ours:    plugin("reply my-question Yes"),
		kubectl: kubectl("get delegation my-question -o yaml", "create -f reply.json"),
		subject: "my-question",
	},
	{
		ours:    plugin("cancel my-running"),
		kubectl: kubectl(`patch delegation my-running --type=merge -p {"spec":{"cancel":true}}`),
		subject: "my-running",
	},
	{
		ours:    plugin("retry my-failed --force"),
		kubectl: kubectl("patch delegation my-failed --type=merge --patch-file retry.json"),
		subject: "my-failed",
	},
	{
		ours:    plugin("resolve my-failed --done --wait=false"),
		kubectl: kubectl("patch delegation my-failed --type=merge --patch-file resolution.json"),
		subject: "my-failed",
	},
	{ours: plugin("prune my-done"), kubectl: kubectl("delete delegation my-done --wait=false"), subject: "my-done"},
	{ours: plugin("remove-finalizers -n default"), kubectl: kubectl("get delegations,remoteagents -A -o name")},

	{ours: plugin("agent list"), kubectl: kubectl("get remoteagents")},
	{ours: plugin("agent describe instant"), kubectl: kubectl("describe remoteagent instant")},
	{ours: plugin("agent probe polled --yes"), kubectl: kubectl("get remoteagent polled -o yaml")},
	{
		ours:    plugin("agent set endless --suspend=false"),
		kubectl: kubectl(`patch remoteagent endless --type=merge -p {"spec":{"suspend":false}}`),
		needs:   operator,
	},
	{
		ours:    plugin("agent add my-agent URL"),
		kubectl: kubectl("create -f agent.json", "wait remoteagent/my-agent --for=condition=Ready"),
		needs:   operator,
	},
	{
		ours:    plugin("create my-job --agent instant --text Hello --wait"),
		kubectl: kubectl("create -f job.json", "wait delegation/my-job --for=condition=Succeeded -o yaml"),
		needs:   operator,
	},
	{
		ours: plugin("check"),
		kubectl: kubectl(
			"get validatingadmissionpolicies,validatingadmissionpolicybindings",
			"create -f schedule.json",
			"wait delegationschedule/my-schedule --for=jsonpath={.status.observedGeneration}",
			"delete delegationschedule my-schedule",
		),
		needs: operator,
	},

	{ours: startOf(pluginProgram, "ui", "http://"), kubectl: kubectl("get delegations")},
	{ours: page("/?namespace="), kubectl: kubectl("get namespaces"), needs: webUI},
	{ours: page("/inbox/shop"), kubectl: kubectl(getQuestions), needs: webUI},
	{ours: page("/inbox/shop/ask-job"), kubectl: kubectl("get delegation ask-job -o yaml"), needs: webUI},
	{ours: jobList("shop"), kubectl: kubectl("get delegations"), needs: webUI},
	{ours: page("/conversation/shop/done-job"), kubectl: kubectl("describe delegation done-job"), needs: webUI},
	{ours: page("/file/shop/done-job/result/report.txt"), kubectl: kubectl(getArtifacts), needs: webUI},
	{ours: page("/schedules/shop"), kubectl: kubectl("get delegationschedules"), needs: webUI},
	{ours: page("/agents/shop"), kubectl: kubectl("get remoteagents"), needs: webUI},

	{
		ours:    startOf(notifierProgram, "--config notifier.json", "watching Delegations"),
		kubectl: kubectl("get delegations -A"),
	},

	{ours: python("submit my-job"), kubectl: kubectl("create -f job.json"), needs: pythonClient},
	{ours: python("result done-job"), kubectl: kubectl(getArtifacts), needs: pythonClient},
	{ours: python("questions"), kubectl: kubectl(getQuestions + " -o json"), needs: pythonClient},
	{
		ours:      python("wait TIMEOUT BATCH"),
		kubectl:   kubectlTimeout("wait delegation BATCH --for=condition=Succeeded --timeout TIMEOUT"),
		needs:     pythonClient,
		subject:   "my-running",
		batchSize: func(b *clientBench) int { return b.scale(200) },
	},
}

const (
	getArtifacts = "get delegation done-job -o jsonpath={.status.artifacts}"
	getQuestions = "get delegations --field-selector status.phase=InputRequired"
)
