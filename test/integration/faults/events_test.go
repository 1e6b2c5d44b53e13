// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// Each event is delivered twice concurrently, and again after it has finished. Before that, every tenth Delegation is
// deleted, so only its messageId can prevent a second task.
func TestRedeliveredEventsMakeOneTaskEachDespiteCrashes(t *testing.T) {
	t.Parallel()
	events := 30
	kills := 2
	if *full {
		events = 1000
		kills = 10
	}

	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(attemptTimeout).Build())

	name := func(i int) string { return fmt.Sprintf("event-%d", i) }
	deliver := func(i int) {
		d := s.Reconciliation(name(i)).MessageID(name(i)).Build()
		if err := client.IgnoreAlreadyExists(s.Client.Create(t.Context(), d)); err != nil {
			t.Errorf("deliver %s: %v", d.Name, err)
		}
	}

	var deliveries sync.WaitGroup
	defer deliveries.Wait()
	eventsPerKill := events / kills
	for first := 0; first < events; first += eventsPerKill {
		manager := s.StartManager()
		for i := first; i < first+eventsPerKill; i++ {
			deliveries.Go(func() { deliver(i) })
			deliveries.Go(func() { deliver(i) })
		}
		agent.AwaitReceived(name(first), 1)
		manager.Kill()
		deliveries.Wait()
	}

	s.StartManager()
	for i := range events {
		d := s.AwaitPhase(name(i), v1alpha1.PhaseCompleted)
		if i%10 == 0 {
			s.Delete(d)
		}
	}

	for i := range events {
		if i%10 == 0 {
			s.AwaitGone(s.Delegation(name(i)).Build())
		}
		deliver(i)
	}

	bound := map[string]string{}
	for i := range events {
		bound[name(i)] = s.AwaitPhase(name(i), v1alpha1.PhaseCompleted).Status.TaskID
	}

	tasks := 0
	requests := 0
	for id, r := range agent.Ledger() {
		tasks += r.Accepted
		requests += r.Received
		if len(r.TaskIDs) != 1 || r.TaskIDs[0] != bound[id] {
			t.Errorf("%s; want only the Delegation's task %q", r, bound[id])
		}
	}
	if tasks != events {
		t.Errorf("%d tasks; want %d", tasks, events)
	}
	t.Logf("%d events, %d kills: %d requests, %d tasks", events, kills, requests, tasks)
}

func TestEventRecipesMakeOneTaskEvenAfterDeletion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.StartManager()

	runRecipes(t, s, agent, readRecipes(t), "")
}

// A tenant only names the agent's namespace. Its ids stay as the page has them.
func TestEventRecipesWorkAtASharedAgent(t *testing.T) {
	t.Parallel()
	owner := cluster.Space(t)
	tenant := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	owner.Create(owner.RemoteAgent(agent.URL).OpenTo(nil).Build())
	owner.StartManager("--namespaces", owner.Namespace+","+tenant.Namespace)
	page := strings.NewReplacer(
		"--agent finance", "--agent "+owner.Namespace+"/finance",
		"agentRef: {name: finance}", "agentRef: {name: finance, namespace: "+owner.Namespace+"}",
	).Replace(readRecipes(t))

	runRecipes(t, tenant, agent, page, tenant.Namespace+"/")
}

func TestWorkflowStepSucceedsOnlyIfItsJobHas(t *testing.T) {
	t.Parallel()
	const tooLarge = "job now size=5000000"
	cases := map[string]struct {
		script     string
		reason     v1alpha1.Reason
		markAsDone bool
		want       string
	}{
		"succeeds with its job":                {script: "job", reason: v1alpha1.ReasonCompleted, want: "Succeeded"},
		"fails with its job":                   {script: "job fail=1", reason: v1alpha1.ReasonFailed, want: "Failed"},
		"waits while the agent works":          {script: "job hold", reason: v1alpha1.ReasonWorking, want: "Running"},
		"waits for a reply":                    {script: "job ask=Pay?", reason: v1alpha1.ReasonInputRequired, want: "Running"},
		"fails if the result is missing":       {script: tooLarge, reason: v1alpha1.ReasonResultMissing, want: "Failed"},
		"succeeds once a user does without it": {script: tooLarge, reason: v1alpha1.ReasonResultMissing, markAsDone: true, want: "Succeeded"},
	}
	step := queryYAML(t, recipeBlock.FindAllStringSubmatch(readRecipes(t), -1)[3][1], "spec.templates.0.resource")

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const job = "workflow-0a-1b"
			s := cluster.Space(t)
			s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build())
			s.StartManager()
			env := recipeEnvironment(t, s)

			s.Shell(env + renderWorkflowStep(step, tc.script))
			d := s.AwaitReason(job, tc.reason)
			if tc.markAsDone {
				s.Shell(env + "kubectl delegation resolve " + job + " --done")
				d = s.AwaitReason(job, v1alpha1.ReasonCompleted)
			}

			if got := stepPhase(t, step, d); got != tc.want {
				t.Errorf("the step is %s; want %s. The job's conditions are %v", got, tc.want, d.Status.Conditions)
			}
		})
	}
}

func TestGitHubRecipeWaitsSavesShowsAndCancels(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{FailureText: "the bank is closed"})
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.StartManager()

	workflow := recipeBlock.FindAllStringSubmatch(readRecipes(t), -1)[1][1]
	step := func(i int) string { return "(set -e\n" + queryYAML(t, workflow, fmt.Sprint(i, ".run")).Str + "\n)\n" }
	run := func(id int, text, script string) string {
		return s.Shell(fmt.Sprintf("%s GITHUB_RUN_ID=%d TEXT=%q; set +e\n%s", recipeEnvironment(t, s), id, text, script))
	}

	succeeded := run(1, "good", step(0)+step(1)+"echo exit $?; ls results")
	failed := run(2, "bad fail=1", step(0)+step(1)+"echo exit $?")
	run(3, "slow hold", step(0))
	s.AwaitPhase("github-1-3", v1alpha1.PhaseWorking)
	run(3, "slow hold", step(2))

	assert.Contains(t, "the output of a success", succeeded, "result of github-1-1")
	assert.Contains(t, "the end of a success", succeeded, "exit 0\n"+harness.ScriptedArtifact)
	assert.Contains(t, "the output of a failure", failed, "the bank is closed")
	assert.Contains(t, "the end of a failure", failed, "exit 2")
	s.AwaitPhase("github-1-3", v1alpha1.PhaseCanceled)
}

var recipeBlock = regexp.MustCompile("(?s)```\\w+\n(.*?)```")

func readRecipes(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/events.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// runRecipes runs each recipe of the page three times, and deletes its Delegation before the last time. The agent must
// receive each message once, with the prefix in front of its id.
func runRecipes(t *testing.T, s *harness.Space, agent *harness.Agent, page, prefix string) {
	t.Helper()
	env := recipeEnvironment(t, s)
	blocks := recipeBlock.FindAllStringSubmatch(page, -1)
	webhook := blocks[0][1]
	githubStep := queryYAML(t, blocks[1][1], "0.run").Str
	trigger := queryYAML(t, blocks[2][1], "spec.triggers.0.template.k8s")
	workflowStep := queryYAML(t, blocks[3][1], "spec.templates.0.resource")

	for _, forgery := range []string{"echo >>event.json", "SIGNATURE=", "SIGNATURE=sha256=; openssl() { false; }"} {
		out := s.Shell(env + forgery + "; ! (" + webhook + ")")
		if !strings.Contains(out, "invalid signature") {
			t.Errorf("after %s the webhook printed %q; want an invalid signature", forgery, out)
		}
	}

	event := fmt.Sprintf(`{"body": {"issue": {"id": 3456789012, "title": %q}}}`, hostileText)
	recipes := []string{webhook, githubStep, renderTrigger(trigger, event), renderWorkflowStep(workflowStep, hostileText)}
	for _, recipe := range recipes {
		name := deliverThreeTimes(t, s, env+recipe)
		agent.Require(prefix+name, 1, 1)
	}

	if n := len(agent.Ledger()); n != len(blocks) {
		t.Errorf("%d messages; want one for each of %d recipes", n, len(blocks))
	}
}

// hostileText breaks a recipe that doesn't quote the event's text for the shell, JSON or YAML.
const hostileText = "$(false)\"\nsuspend: true"

// recipeEnvironment returns shell commands that provide the programs and the signed event that the recipes expect.
func recipeEnvironment(t *testing.T, s *harness.Space) string {
	t.Helper()
	signature := hmac.New(sha256.New, []byte("key"))
	signature.Write([]byte(hostileText))

	return fmt.Sprintf(`export KUBECONFIG=%q PATH="$(dirname %q):%s:$PATH"
		SECRET=key SIGNATURE=sha256=%x GITHUB_REPOSITORY_ID=1 GITHUB_RUN_ID=2 TEXT='%s'; printf %%s "$TEXT" >event.json; `,
		s.Kubeconfig(), testenv.Binary(t, "kubectl-delegation"), testenv.Assets(t), signature.Sum(nil), hostileText)
}

// deliverThreeTimes runs a recipe twice, deletes its Delegation, and runs it again. It returns the Delegation's name.
func deliverThreeTimes(t *testing.T, s *harness.Space, recipe string) string {
	t.Helper()
	_, name, _ := strings.Cut(strings.Fields(s.Shell(recipe))[0], "/")
	got := s.Shell("kubectl get delegation " + name + " -o jsonpath={.spec.message.parts[-1].text}")
	if got != hostileText {
		t.Errorf("text = %q; want %q", got, hostileText)
	}

	s.Shell(recipe)
	d := s.Await(name, "a task", hasTask)

	s.Delete(d)
	s.AwaitGone(d)
	s.Shell(recipe)
	s.Await(name, "a task", hasTask)

	return name
}

// stepPhase evaluates the conditions of a resource template as Argo Workflows does. They are label selectors whose keys
// are GJSON paths. One requirement of failureCondition fails the step, whereas successCondition needs all of its own.
func stepPhase(t *testing.T, step gjson.Result, d *v1alpha1.Delegation) string {
	t.Helper()
	object, err := json.Marshal(d)
	requireNoError(t, err)

	evaluate := func(condition string) (matches []bool) {
		requirements, err := labels.ParseToRequirements(step.Get(condition).Str)
		requireNoError(t, err)

		for _, requirement := range requirements {
			value := gjson.GetBytes(object, requirement.Key()).String()
			matches = append(matches, requirement.Matches(labels.Set{requirement.Key(): value}))
		}
		return matches
	}

	if slices.Contains(evaluate("failureCondition"), true) {
		return "Failed"
	}
	if slices.Contains(evaluate("successCondition"), false) {
		return "Running"
	}
	return "Succeeded"
}

func queryYAML(t *testing.T, text, path string) gjson.Result {
	t.Helper()
	content, err := yaml.YAMLToJSONStrict([]byte(text))
	requireNoError(t, err)

	return gjson.GetBytes(content, path)
}

// renderWorkflowStep returns the command that a resource template of Argo Workflows runs.
func renderWorkflowStep(step gjson.Result, text string) string {
	variables := strings.NewReplacer("{{workflow.uid}}", "0a-1b", "{{=toJson(workflow.parameters.text)}}", strconv.Quote(text))
	return "kubectl " + step.Get("action").Str + " -f - <<'EOF'\n" + variables.Replace(step.Get("manifest").Str) + "EOF"
}

// renderTrigger returns commands that do what a Kubernetes trigger of Argo Events does with an event.
func renderTrigger(trigger gjson.Result, event string) string {
	object := trigger.Get("source.resource").Raw
	for _, parameter := range trigger.Get("parameters").Array() {
		old := gjson.Get(object, parameter.Get("dest").Str)
		value := gjson.Get(event, parameter.Get("src.dataKey").Str).String()
		if parameter.Get("operation").Str == "append" {
			value = old.Str + value
		}
		object = object[:old.Index] + strconv.Quote(value) + object[old.Index+len(old.Raw):]
	}
	return "cat >o.json <<'EOF'\n" + object + "\nEOF\nif kubectl get -f o.json &>/dev/null; then kubectl " +
		trigger.Get("operation").Str + " -f o.json --type merge --patch-file o.json; else kubectl create -f o.json; fi"
}
