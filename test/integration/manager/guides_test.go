// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestGuides runs each section of the how-to guides and the plugin reference in its own shell and namespace.
func TestGuides(t *testing.T) {
	t.Parallel()

	sections := slices.Concat(harness.ReadGuides(t), harness.ReadSections(t, "docs/plugin.md"))
	for title := range scaffolds {
		if !slices.ContainsFunc(sections, func(section harness.Section) bool { return section.Title == title }) {
			t.Fatalf("the scaffold %q has no section", title)
		}
	}

	s := ownCluster(t).Space(t)
	// One guide needs this policy. kube-apiserver may crash if it compiles a policy while the others are running.
	s.Kubectl("apply", "-k", filepath.Join(harness.Root(t), "config/policy"))
	s.AwaitApproverPolicy()
	s.StartManager("--namespaces", "")

	cache := t.TempDir()
	openTerminal := func(t *testing.T) *harness.Terminal {
		term := s.Space(t).OpenTerminal()
		term.Paste(fmt.Sprintf("export KUBECACHEDIR=%q", cache)) // shares API discovery between the sections
		term.Paste(shellHelpers)
		term.PrepareGuide()
		return term
	}

	// With t.Parallel the sections would take the slots of the other tests. The limit keeps two cores responsive.
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, 6)
	skipped := []string{
		uninstallGuide, harness.LargeResultGuide, harness.ConfidentialGuide, harness.ChannelGuide,
		harness.SidecarGuide, harness.PythonAgentGuide, harness.CertificateGuide,
	}
	for _, section := range sections {
		if slices.Contains(skipped, section.Title) {
			continue
		}

		running.Go(func() {
			scaffolding := scaffolds[section.Title]
			if !scaffolding.mostlyIdle {
				slots <- struct{}{}
				defer func() { <-slots }()
			}
			t.Run(section.Title, func(t *testing.T) { scaffolding.run(t, openTerminal(t), section.Blocks) })
		})
	}

	t.Run(uninstallGuide, func(t *testing.T) {
		term := openTerminal(t)
		running.Wait() // this section removes the operator
		scaffolds[uninstallGuide].run(t, term, harness.ReadGuide(t, uninstallGuide))
	})
}

// scaffold holds the shell commands that a section of a guide leaves out.
type scaffold struct {
	// prepare starts what setup needs in the test's own process, and returns the shell commands that announce it.
	prepare func(*testing.T) string
	// setup creates the situation that the section starts from.
	setup string
	// beforeLast runs before the section's last code block.
	beforeLast string
	// verify checks what the section claims in prose.
	verify string
	// firstExitCode is the expected exit code of the section's first command.
	firstExitCode int
	// mostlyIdle is true if the section waits for a timeout, and should therefore start immediately.
	mostlyIdle bool
}

func (s scaffold) run(t *testing.T, term *harness.Terminal, blocks []harness.Block) {
	if s.prepare != nil {
		term.Script(s.prepare(t))
	}
	term.Script(s.setup)

	for i, block := range blocks {
		block.Code = localAgents.Replace(block.Code)
		if i == 0 && s.firstExitCode != 0 {
			block.Code = fmt.Sprintf("exits %d %s", s.firstExitCode, block.Code)
		}
		if i == len(blocks)-1 {
			term.Script(s.beforeLast)
		}
		term.Follow(block)
	}

	term.Script(s.verify)
}

// localAgents maps the guides' URLs to stand-in agents. The terminal replaces the ports 81xx with free ones.
var localAgents = strings.NewReplacer(
	"https://finance.example.com", "http://127.0.0.1:8101",
	"https://billing.example.com", "http://127.0.0.1:8102",
)

const (
	uninstallGuide = "Finish an uninstall"

	shellHelpers = `
		exits() { local code=0; "${@:2}" || code=$?; echo "exit code $code, want $1"; test "$code" = "$1"; }
		prints() { local out; out=$("${@:2}" 2>&1) || { echo "$out"; return 1; }; echo "$out"; grep -q "$1" <<<"$out"; }
		reconcile() { kubectl delegation create --text 'Reconcile September 2026' --file ledger.csv --file bank.csv "$@"; }`

	addTreasury = `
		finance-agent --listen 127.0.0.1:8102 &>treasury.log &
		kubectl delegation agent add treasury http://127.0.0.1:8102`

	askForApproval = addTreasury + `
		exits 3 reconcile payment --agent treasury --wait`
)

// scaffolds is keyed by section title.
var scaffolds = map[string]scaffold{
	"Exit codes": {
		setup: `reconcile review --agent finance --expect-tool merge`,
		verify: `prints Failed kubectl get delegation review -o jsonpath='{.status.phase}'
			exits 1 kubectl wait delegation/review --for=condition=Succeeded --timeout=0`,
	},
	"Get a first result": {
		setup:  `git() { printf '%s\n' '-rent: 8447.53' '+rent: 8474.53'; }`,
		verify: `prints '^# Reconciliation of 2026-09' head -1 review.md`,
	},
	"Send a job from YAML": {
		setup: `TOKEN=s3cret
			finance-agent --listen 127.0.0.1:8102 --approval=false --bearer-token $TOKEN &>billing.log &`,
	},
	"Ask for a revision": {
		setup: `reconcile draft --agent finance --wait`,
	},
	"Pass a result to another agent": {
		setup: `kubectl delegation agent add auditor http://127.0.0.1:8101`,
	},
	"Expect a tool": {
		verify: `exits 1 kubectl patch delegation first --type merge -p '{"spec": {"expect": {"tools": [{"name": "post"}]}}}'
			prints 'post ran 4 times' reconcile repeated --agent finance --expect-tool post --wait`,
	},
	"Decide about a job that has failed": {
		firstExitCode: 2,
		verify: `prints '^# Reconciliation' kubectl delegation result typo
			kubectl patch delegation typo --type merge -p '{"spec": {"expect": {"tools": [{"name": "reconcile"}]}}}'`,
	},
	"Reply to a question": {
		setup: askForApproval,
	},
	"Read why the agent asks": {
		prepare: startResponder,
		setup: `kubectl delegation agent add responder "$RESPONDER"
			exits 3 kubectl delegation create incident --agent responder --text 'Investigate checkout' --wait`,
		verify: `prints 'said .*I propose a restart' kubectl delegation describe incident
			prints '> checkout has run out' exits 3 kubectl delegation watch incident`,
	},
	"Reply with a manifest": {
		setup:  askForApproval,
		verify: `prints 'rejected adjustment' exits 2 kubectl delegation result payment`,
	},
	"Find out who approved what": {
		setup: askForApproval + `
			kubectl delegation reply payment --approve --wait`,
	},
	"Run many jobs, five at a time": {
		setup:  `for branch in berlin lisbon madrid oslo paris rome; do mkdir $branch; cp *.csv $branch; done`,
		verify: `prints 'held  *Suspended' exits 6 reconcile held --agent finance --wait`,
	},
	"Find failed jobs and retry them": {
		prepare: startPayer,
		setup: `kubectl delegation agent add payer "$PAYER"
			kubectl patch remoteagent payer --type=merge -p '{"spec":{"contract":{"reportsAllWork":true}}}'
			pay() {
				kubectl delegation create "invoice-$1" --label batch=invoices --agent payer \
					--message-id "invoice-$1" --expect-tool pay --text "Pay invoice $1" "${@:2}"
			}
			pay 1 --deadline 5s
			pay 2 --deadline 5s
			for i in {3..30}; do pay $i; done
			prints '30 of 30 finished: 23 Completed' exits 2 kubectl delegation watch -l batch=invoices`,
		firstExitCode: 1,
		verify:        `diff <(sort -n "$PAYMENTS") <(seq 30)`,
		mostlyIdle:    true,
	},
	"Start one job per event": {
		verify: `prints unchanged kubectl delegation create --message-id event-4711 --agent finance --text 'Check invoice 4711'`,
	},
	"Keep manifests in Git": {
		verify: `kubectl delegation watch closing
			kubectl apply --server-side -f closing.yaml
			kubectl diff --server-side -f closing.yaml
			task=$(kubectl get delegation closing -o jsonpath='{.status.taskId}')
			kubectl delete -f closing.yaml
			kubectl apply --server-side -f closing.yaml
			kubectl delegation watch closing
			prints "^$task$" kubectl get delegation closing -o jsonpath='{.status.taskId}'`,
	},
	"Wait for an agent that is down": {
		setup: `finance-agent --listen 127.0.0.1:8102 --approval=false &>archive.log &
			kubectl delegation agent add archive http://127.0.0.1:8102
			kill $!; wait $!
			reconcile year-end --agent archive
			kubectl wait remoteagent/archive --for condition=Ready=False --timeout 2m`,
		beforeLast: `finance-agent --listen 127.0.0.1:8102 --approval=false &>archive.log &`,
		mostlyIdle: true,
	},
	"Resolve an Unknown job": {
		setup: `finance-agent --listen 127.0.0.1:8102 --approval=false --dedup=false --history=false --lose-responses 1 &>legacy.log &
			kubectl delegation agent add legacy http://127.0.0.1:8102
			kubectl patch remoteagent legacy --type merge \
				-p '{"spec": {"delivery": {"attemptTimeout": "10s"}, "contract": {"taskLookup": {"consistencyDelay": "1s"}}}}'
			reconcile transfer --agent legacy --context-id transfers`,
		firstExitCode: 4,
		verify:        `kubectl delegation watch transfer`,
		mostlyIdle:    true,
	},
	"Check whether the agent deduplicates": {
		setup: `finance-agent --listen 127.0.0.1:8102 --approval=false --dedup=false &>vendor.log &
			kubectl delegation agent add vendor http://127.0.0.1:8102`,
	},
	"Share an agent between teams": {
		setup: addTreasury + `
			kubectl create namespace sales
			kubectl create namespace payroll`,
		verify: `reconcile wages -n payroll --as bob --agent accounting/treasury
			exits 3 kubectl delegation watch bonus -n sales --as ann
			exits 1 kubectl delegation get -n sales --as bob
			exits 1 kubectl delegation cancel bonus -n sales --as bob
			exits 1 kubectl delegation reply bonus -n sales --as ann --approve
			kubectl delegation reply bonus -n sales --as lea --approve --wait`,
	},
	"Suspend the agent for a deploy": {
		setup: `finance-agent --listen 127.0.0.1:8102 --approval=false --delay 15s &>slow.log &
			kubectl delete remoteagent finance
			kubectl delegation agent add finance http://127.0.0.1:8102
			reconcile running --agent finance
			kubectl wait delegation/running --for jsonpath='{.status.taskId}' --timeout 2m`,
		beforeLast: `kubectl delegation get running --exit-code
			kill $!; wait $!
			reconcile arriving --agent finance
			finance-agent --listen 127.0.0.1:8102 --approval=false &>next.log &`,
		verify:     `kubectl wait delegation/arriving --for jsonpath='{.status.phase}'=Completed --timeout 2m`,
		mostlyIdle: true,
	},
	"Retry the job at any agent": {
		setup: `finance-agent --listen 127.0.0.1:8102 --approval=false --dedup=false --delay 1h &>crashing.log &
			kubectl delete remoteagent finance
			kubectl delegation agent add finance http://127.0.0.1:8102`,
		beforeLast: `kubectl wait delegation/report --for jsonpath='{.status.taskId}' --timeout 2m
			kill -9 $!; exits 137 wait $!
			finance-agent --listen 127.0.0.1:8102 --approval=false --dedup=false &>restarted.log &`,
		mostlyIdle: true,
	},
	"Remove old jobs": {
		setup:  `reconcile recent --agent finance --wait`,
		verify: `prints 'recent deleted' kubectl delegation prune --older-than 1ms`,
	},
	"Retire an agent": {
		// The open job first survives an upgrade.
		setup: addTreasury + `
			reconcile payment --agent treasury
			kubectl apply --server-side -k hack/demo/install
			exits 3 kubectl delegation watch payment`,
	},
	"Large files": {
		setup: `seq 100000 >transactions.txt`,
	},
	uninstallGuide: {
		// The manager isn't a pod here, so revoking its permissions stands in for uninstalling it.
		setup: `kubectl delete clusterrolebinding delegation-operator-manager-rolebinding`,
	},
}
