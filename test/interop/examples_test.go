// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// deployment is an agent of examples/, with or without the deduplicating proxy. It is a column of the table.
type deployment struct {
	framework framework
	proxied   bool
	// dataDirectory, if set, selects the durable variant of the agent, which keeps its state there.
	dataDirectory string
}

// name is the name of the RemoteAgent.
func (d deployment) name() string {
	if d.proxied {
		return d.framework.directory + "-proxied"
	}
	return d.framework.directory
}

// example is a running deployment with its own scripted model. A relay in front of it loses marked responses.
type example struct {
	deployment
	modelURL string
	// url is the address at which the operator reaches the agent.
	url          string
	agentAddress string
	agent        *harness.Process
}

func startExample(t *testing.T, s *harness.Space, d deployment) *example {
	t.Helper()

	modelAddress := harness.FreeAddress(t)
	e := &example{deployment: d, modelURL: "http://" + modelAddress, agentAddress: harness.FreeAddress(t)}
	startNode(t, "scripted-model.mjs", modelAddress).AwaitOutput("OPENAI_BASE_URL")

	upstream := "http://" + e.agentAddress
	if d.proxied {
		upstream = harness.StartDedupProxy(t, upstream, "--store=memory").URL
	}
	relay := harness.StartRelay(t, upstream, nil, loseFirst())
	relay.ForwardDisconnects() // after a late 502, the operator would wait for all of attemptTimeout
	e.url = relay.URL

	e.startAgent(t)
	applyRemoteAgent(t, s, d, e.url)
	return e
}

// startAgent runs the agent until the test ends, always at the same address.
func (e *example) startAgent(t *testing.T) {
	t.Helper()

	env := []string{
		"OPENAI_BASE_URL=" + e.modelURL + "/v1",
		"OPENAI_API_KEY=none",
		"SHOP_URL=" + e.modelURL,
		"MASTRA_TELEMETRY_DISABLED=1",
		"NODE_ENV=production", // otherwise @voltagent/core 2.10.0 downloads a model list
	}
	if !e.proxied { // a proxied agent names itself in its card, so the proxy has to rewrite the card
		env = append(env, "PUBLIC_URL="+e.url)
	}

	program := "agent.mjs"
	if e.dataDirectory != "" {
		program = "durable.mjs"
		env = append(env, "DATA="+e.dataDirectory)
	}
	e.agent = startNode(t, filepath.Join(e.framework.directory, program), e.agentAddress, env...)

	// Eight frameworks load their modules concurrently, which can take longer than Patience on a busy machine.
	harness.Eventually(t, 4*harness.Patience, e.name()+" to listen", func(context.Context) (bool, string) {
		if !e.agent.Running() {
			t.Fatalf("%s ended before it listened", e.name())
		}
		return strings.Contains(e.agent.Output(), "cardURL: "), "other lines"
	})
}

// startNode runs a program of examples/ that listens on address.
func startNode(t *testing.T, program, address string, env ...string) *harness.Process {
	t.Helper()

	host, port, err := net.SplitHostPort(address)
	must(t, err)

	path := filepath.Join(harness.Root(t), "examples", program)
	return harness.StartProcess(t, "env", append(env, "HOST="+host, "PORT="+port, "node", path)...)
}

// applyRemoteAgent applies the example's manifest, which sets only cardURL, with another name and address.
func applyRemoteAgent(t *testing.T, s *harness.Space, d deployment, url string) {
	t.Helper()

	manifest, err := os.ReadFile(filepath.Join(harness.Root(t), "examples", d.framework.directory, "remoteagent.yaml"))
	must(t, err)

	replacer := strings.NewReplacer("name: "+d.framework.directory, "name: "+d.name(), "http://127.0.0.1:8000", url)
	path := filepath.Join(t.TempDir(), "remoteagent.yaml")
	must(t, os.WriteFile(path, []byte(replacer.Replace(string(manifest))), 0o600))

	s.Kubectl("apply", "-f", path)
	s.AwaitAgentReady(d.name())
}

// orderEvents is the scripted model's ledger for one order.
type orderEvents struct {
	Asked     int
	Responded int
	Throttled int
	Shipped   int
	Refunded  int
}

func (o orderEvents) toolRuns() int { return o.Shipped + o.Refunded }

// callShop calls /orders/PATH at the scripted model.
func (e *example) callShop(t *testing.T, method, path string) (events orderEvents) {
	t.Helper()

	request, err := http.NewRequestWithContext(t.Context(), method, e.modelURL+"/orders/"+path, nil)
	must(t, err)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer func() { _ = response.Body.Close() }()

	must(t, json.NewDecoder(response.Body).Decode(&events))
	return events
}

// trial is one scenario with one example. It has one order, and one Delegation that the cell describes.
type trial struct {
	*example
	t           *testing.T
	space       *harness.Space
	job         string
	order       string
	wantOutcome string
}

// quietPeriod is how long a trial watches for something that it expects not to happen.
const quietPeriod = 20 * time.Second

// plugin runs a command of the plugin and requires success.
func (r *trial) plugin(args ...string) {
	r.t.Helper()

	result := r.space.Plugin("", args...)
	if result.Code != 0 {
		r.t.Fatalf("kubectl delegation %q: exit code %d: %s", args, result.Code, result.Output)
	}
}

// create creates the job. ID in the text stands for the order.
func (r *trial) create(text string, flags ...string) {
	r.t.Helper()
	text = strings.ReplaceAll(text, "ID", r.order)
	r.plugin(append([]string{"create", r.job, "--agent", r.name(), "--text", text}, flags...)...)
}

func (r *trial) events() orderEvents { return r.callShop(r.t, http.MethodGet, r.order) }

// createHeld creates a job whose model waits for release before it calls the tool, and waits until the model has it.
func (r *trial) createHeld() {
	r.t.Helper()

	r.create("Ship order ID when released")
	harness.Eventually(r.t, harness.Patience, "the model to be asked", func(context.Context) (bool, string) {
		return r.events().Asked > 0, harness.Describe(r.space.Get(r.job))
	})
}

func (r *trial) release() { r.callShop(r.t, http.MethodPost, r.order+"/released") }

// observe returns the job as soon as isDone accepts it, or as it is after limit.
func (r *trial) observe(limit time.Duration, isDone func(*v1alpha1.Delegation) bool) *v1alpha1.Delegation {
	deadline := time.Now().Add(limit)
	return r.space.AwaitWithin(limit+harness.Patience, r.job, "to be observed", func(d *v1alpha1.Delegation) bool {
		return isDone(d) || time.Now().After(deadline)
	})
}

func hasEnded(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() || d.Status.Phase == v1alpha1.PhaseUnknown
}

// awaitEnd returns the job when it has ended. A job that is expected to stay in progress is watched for quietPeriod.
func (r *trial) awaitEnd() *v1alpha1.Delegation {
	d := r.observe(harness.Patience, func(d *v1alpha1.Delegation) bool { return hasEnded(d) || phaseAndReason(d) == r.wantOutcome })
	if hasEnded(d) {
		return d
	}

	return r.observe(quietPeriod, hasEnded)
}

// phaseAndReason returns a job's phase, and its reason if that adds anything.
func phaseAndReason(d *v1alpha1.Delegation) string {
	phase := string(d.Status.Phase)
	reason := harness.Ready(d).Reason

	isObvious := slices.Contains([]string{phase, "Working", "InputRequired"}, reason)
	if isObvious || d.Status.Phase == v1alpha1.PhaseUnknown {
		return phase
	}
	return phase + " (" + reason + ")"
}

// describe returns a job's phase, and how its main result and the number of tool runs differ from what is right.
func (r *trial) describe(d *v1alpha1.Delegation, wantResult string, wantToolRuns int) string {
	r.t.Logf("%s; result %q; message %q", harness.Describe(d), d.Status.Result.Preview, d.Status.StateMessage)

	outcome := phaseAndReason(d)
	if d.Status.RecoveredBy != "" {
		outcome += " by " + string(d.Status.RecoveredBy)
	}
	if d.Status.Phase == v1alpha1.PhaseCompleted && wantResult != "" {
		outcome += compareResult(d.Status.Result.Preview, strings.ReplaceAll(wantResult, "ID", r.order))
	}
	return outcome + compareToolRuns(r.events().toolRuns(), wantToolRuns)
}

func compareToolRuns(got, want int) string {
	switch got {
	case want:
		return ""
	case 0:
		return ", tool didn't run"
	case 1:
		return ", tool ran"
	default:
		return fmt.Sprintf(", tool ran %d times", got)
	}
}

func compareResult(got, want string) string {
	switch {
	case got == want:
		return ""
	case got == "":
		return ", no result"
	case strings.HasSuffix(got, want):
		return ", with earlier text"
	default:
		return ", wrong result"
	}
}
