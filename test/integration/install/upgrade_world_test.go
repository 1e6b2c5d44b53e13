// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// version is a build of the operator.
type version struct {
	// programs is the directory of the binaries. That of an earlier commit also has its chart.
	programs string
}

func (v version) predatesFormat3() bool {
	return slices.Contains([]string{"2488dbea", "0c9309b0"}, filepath.Base(v.programs))
}

// operator is an installation that TestUpgrade upgrades.
type operator struct {
	*controlPlane
	// system is the namespace of the shared RemoteAgents.
	system *harness.Space
	// hasOnUnknown is true while the CRDs have that field.
	hasOnUnknown bool

	// installed is the version that the operator was first installed with.
	installed version

	running     version
	manager     *harness.Process
	managerArgs []string
	teams       []*team
}

func installOperator(t *testing.T, v version) *operator {
	op := &operator{controlPlane: startControlPlane(t), installed: v, running: v}
	op.system = op.Space(t)

	chart := filepath.Join(v.programs, "chart")
	op.helm("install", release, chart, "--create-namespace", "--set=approverPolicy.enabled=true,egress.allow={127.0.0.0/8}")
	op.system.Kubectl("wait", "--for=condition=Established", "crd", "--all")
	op.hasOnUnknown = op.hasField("onUnknown")

	address := harness.FreeAddress(t)
	op.managerArgs = []string{
		"--leader-elect=false", // a killed manager would keep its Lease
		"--push-bind-address=" + address,
		"--push-url=http://" + address + "/push",
		"--push-key-file=" + writeFile(t, "key", strings.Repeat("k", 32)),
	}
	return op
}

// hasField reports whether one of the installed CRDs has a field with that name.
func (op *operator) hasField(name string) bool {
	return strings.Contains(op.system.Kubectl("get", "crd", "--output=yaml"), " "+name+":\n")
}

// start runs the manager of a version, and replaces each proxy with that of the version.
func (op *operator) start(v version) {
	op.running = v
	for _, team := range op.teams {
		team.restartProxy()
	}

	op.system.ManagerBinary = filepath.Join(v.programs, "manager")
	op.manager = op.system.StartDeployment(harness.OperatorNamespace, deployment, op.managerArgs...)
}

// upgrade follows the docs, and takes the changelog's steps for the files of a team.
func (op *operator) upgrade(team *team) {
	commands := readSubsection(op.t, "docs/install.md", "### Upgrade")
	if op.hasOnUnknown {
		commands = readSubsection(op.t, "CHANGELOG.md", "#### Convert onUnknown in the cluster")
	}

	team.shell(fmt.Sprintf("CHART=%q IMAGE=registry.example.com/operator VERSION=dev-2 REPLICAS=1\n%s", chart(op.t), commands))
	team.shell(readSubsection(op.t, "CHANGELOG.md", "#### Convert onUnknown in manifests and backups"))
	op.hasOnUnknown = false

	harness.Eventually(op.t, harness.Patience, "the new CRDs to be served", func(context.Context) (bool, string) {
		out, err := team.TryKubectl("explain", "remoteagent.status.card.storeId")
		return err == nil, out
	})
}

// readSubsection returns the first sh block after a heading.
func readSubsection(t *testing.T, page, heading string) string {
	t.Helper()

	_, rest, _ := strings.Cut(string(readChartFile(t, "../../"+page)), "\n"+heading+"\n")
	match := regexp.MustCompile("(?ms)^```sh\n(.*?)^```$").FindStringSubmatch(rest)
	if match == nil {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return match[1]
}

// team is a namespace with its own agent, proxy and manifests.
type team struct {
	*harness.Space
	op    *operator
	payer *payer
	// dir has the manifests and the backup.
	dir string

	proxy     *harness.DedupProxy
	proxyArgs []string

	// begun has the outcome of each story that has reached its state before the upgrade, by name.
	begun          sync.Map
	outcomeAtCrash map[string]outcome
	ledgerAtCrash  map[string]ledgerEntry
}

func (op *operator) newTeam() *team {
	t := op.t
	team := &team{Space: op.Space(t), op: op, payer: startPayer(t), dir: t.TempDir()}
	op.teams = append(op.teams, team)

	store := filepath.Join(t.TempDir(), "proxy.db")
	team.proxyArgs = []string{"--listen=" + harness.FreeAddress(t), "--store=sqlite:" + store, "--lookup=none"}
	team.restartProxy()

	team.Kubectl("create", "rolebinding", "editor", "--clusterrole=edit", "--user=editor")
	team.applyAgent("blind", team.Namespace, team.payer.blindURL, "")
	team.applyAgent("listing", team.Namespace, team.payer.listingURL, "")
	team.applyAgent("proxied", team.Namespace, team.proxy.URL, "")
	team.applyAgent("pushing", team.Namespace, team.payer.blindURL, "updates: {mode: Push}")
	team.applyAgent(team.Namespace, op.system.Namespace, team.payer.blindURL, "allowedNamespaces: {from: All}")
	return team
}

func (team *team) applyAgent(name, namespace, url, line string) {
	team.apply(fmt.Sprintf(`apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata: {name: %s, namespace: %s}
spec:
  cardURL: %s
  delivery: {attemptTimeout: 30s}
  %s
`, name, namespace, url, cmp.Or(line, "updates: {maxPollInterval: 2s}")))
}

func (team *team) apply(manifest string) {
	team.Kubectl("apply", "--filename", writeFile(team.op.t, "manifest.yaml", team.spell(manifest)))
}

// spell returns a manifest as the installed CRDs demand it.
func (team *team) spell(manifest string) string {
	if team.op.hasOnUnknown {
		return strings.ReplaceAll(manifest, repeatable, "onUnknown: Resend")
	}
	return manifest
}

func (team *team) restartProxy() {
	if team.proxy != nil {
		team.proxy.Stop()
	}

	binary := filepath.Join(team.op.running.programs, "dedup-proxy")
	team.proxy = harness.StartDedupProxyBinary(team.op.t, binary, team.payer.blindURL, team.proxyArgs...)
}

// shell runs commands of the docs in the team's folder and namespace.
func (team *team) shell(commands string) {
	team.op.t.Helper()
	runShell(team.op.t, team.dir, commands, "KUBECONFIG="+team.Kubeconfig())
}

// createSchedule creates a schedule whose only run of the year is due soon.
func (team *team) createSchedule() {
	cron, _ := harness.OnceSoon()
	team.apply(`apiVersion: a2a.delegation.dev/v1alpha1
kind: DelegationSchedule
metadata: {name: nightly}
spec:
  schedule: "` + cron + `"
  template:
    spec:
      agentRef: {name: blind}
      message: {parts: [{text: nightly pay}]}
      ` + repeatable)
}

// awaitScheduledRun returns the schedule once its run has finished.
func (team *team) awaitScheduledRun() *v1alpha1.DelegationSchedule {
	return team.AwaitSchedule("nightly", "to have run", func(*v1alpha1.DelegationSchedule) bool {
		runs := team.Runs()["nightly"]
		return len(runs) > 0 && runs[0].Status.Phase.Finished()
	})
}

// beginLastingStories brings each story that isn't brief to its state before the upgrade.
func (team *team) beginLastingStories(stories []story) {
	team.each("before", slices.DeleteFunc(slices.Clone(stories), func(s story) bool { return s.isBrief }), begin)
}

// crashDuringBriefStories brings the brief stories to their state before the upgrade, and kills the manager.
func (team *team) crashDuringBriefStories(stories []story) {
	team.each("just before", slices.DeleteFunc(slices.Clone(stories), func(s story) bool { return !s.isBrief }), begin)
	team.op.manager.Kill()
	close(team.payer.holding)

	team.outcomeAtCrash = map[string]outcome{}
	team.ledgerAtCrash = map[string]ledgerEntry{}
	for name, value := range team.begun.Range {
		team.outcomeAtCrash[name.(string)] = value.(outcome)
		team.ledgerAtCrash[name.(string)] = team.payer.entry(name.(string))
	}
}

func begin(p *player) {
	p.writeManifest()
	applied(p)
	p.take(p.before)
	p.begun.Store(p.name, p.outcome)
}

// loseAllObjects empties the namespace, as the loss of the cluster does. No manager may run.
func (team *team) loseAllObjects() {
	team.Kubectl("delete", "delegationschedules,delegationreceipts", "--all", "--cascade=orphan")
	team.Wipe()
}

// play takes some of the steps of each story. It ends the test if one fails.
func (team *team) play(title string, stories []story, part func(story) []step) {
	team.each(title, stories, func(p *player) { p.take(part(p.story)) })
}

// each calls a function for all stories at once, and ends the test if one fails.
func (team *team) each(title string, stories []story, do func(*player)) {
	passed := team.op.t.Run(title, func(t *testing.T) {
		for _, story := range stories {
			t.Run(story.name, func(t *testing.T) {
				t.Parallel()
				do(team.player(t, story))
			})
		}
	})

	if !passed {
		team.op.t.FailNow()
	}
}

// player plays one story in a team's namespace.
type player struct {
	*team
	story
	*harness.Space
	t *testing.T
	// outcome is the last one that the story has waited for.
	outcome outcome
}

func (team *team) player(t *testing.T, s story) *player {
	return &player{team: team, story: s, Space: team.In(t), t: t}
}

func (p *player) take(steps []step) {
	for _, step := range steps {
		step(p)
	}
}

func (p *player) manifestPath() string {
	return filepath.Join(p.dir, p.name+".yaml")
}

func (p *player) writeManifest() {
	agentRef := "name: " + cmp.Or(p.agent, "blind")
	if p.agent == "shared" {
		agentRef = fmt.Sprintf("name: %s, namespace: %s", p.Namespace, p.op.system.Namespace)
	}

	manifest := fmt.Sprintf(`apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata: {name: %[1]s}
spec:
  agentRef: {%s}
  messageId: %[1]s
  message: {parts: [{text: %[1]s %[3]s}]}
  %s
`, p.name, agentRef, p.script, strings.Join(p.spec, "\n  "))

	must(p.t, os.WriteFile(p.manifestPath(), []byte(p.spell(manifest)), 0o600))
}

// plugin runs a command for the job, with the plugin of the running version.
func (p *player) plugin(command string) (string, error) {
	args := slices.Insert(strings.Fields(command), 1, p.name)

	out, err := p.Command(filepath.Join(p.op.running.programs, "kubectl-delegation"), args...).CombinedOutput()
	return string(out), err
}
