// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"cmp"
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
	"github.com/delegation-dev/delegation-operator/test/util/need"
)

// deployment is a framework's agent, with or without the deduplicating proxy.
type deployment struct {
	framework *framework
	proxied   bool
	// program, if set, is the absolute path of a variant that replaces the framework's program.
	program string
}

// name is the name of the RemoteAgent.
func (d deployment) name() string {
	if d.proxied {
		return d.framework.name() + "-proxied"
	}
	return d.framework.name()
}

// example is a running deployment with its own scripted model. A relay in front of it loses marked responses.
type example struct {
	deployment
	modelURL string
	// url is the address at which the operator reaches the agent.
	url          string
	agentAddress string
	agent        *harness.Process
	// dataDirectory survives a restart of the agent, like a volume.
	dataDirectory string
}

func startExample(t *testing.T, s *harness.Space, d deployment) *example {
	t.Helper()

	modelAddress := harness.FreeAddress(t)
	e := &example{
		deployment:    d,
		modelURL:      "http://" + modelAddress,
		agentAddress:  harness.FreeAddress(t),
		dataDirectory: t.TempDir(),
	}
	python := filepath.Join(harness.Root(t), "bin/conda-forge-python/bin/python3")
	model := startProgram(t, python, filepath.Join(harness.Root(t), "examples/scripted_model.py"), modelAddress)
	awaitPort(t, model, modelAddress)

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
		"DATA=" + e.dataDirectory,
	}
	env = append(env, e.framework.env...)
	if !e.proxied { // a proxied agent names itself in its card, so the proxy has to rewrite the card
		env = append(env, "PUBLIC_URL="+e.url)
	}

	interpreter := "node"
	if e.framework.isPython() {
		interpreter = pythonOf(t, e.framework.directory)
		env = append(env, "PYTHONPATH="+filepath.Join(harness.Root(t), "test/interop/python")) // for shop.py
		env = append(env, "PYTHONDONTWRITEBYTECODE=")                                          // or each start compiles the framework
	}

	program := cmp.Or(e.program, filepath.Join(harness.Root(t), e.framework.directory, e.framework.program))
	e.agent = startProgram(t, interpreter, program, e.agentAddress, env...)
	awaitPort(t, e.agent, e.agentAddress)
}

// pythonOf returns the interpreter that make interop-python installs for a directory. It fails the test if the agent
// could reach a network.
func pythonOf(t *testing.T, directory string) string {
	t.Helper()
	need.OnlyLoopback(t)
	return filepath.Join(harness.Root(t), "bin/venvs", directory, "bin/python")
}

// startProgram runs a program that listens on address. As in a new container, its home and working directory are empty.
func startProgram(t *testing.T, interpreter, program, address string, env ...string) *harness.Process {
	t.Helper()

	host, port, err := net.SplitHostPort(address)
	must(t, err)

	home := t.TempDir()
	settings := []string{"--chdir=" + home, "HOME=" + home, "HOST=" + host, "PORT=" + port}
	settings = append(settings, "RESUME_DELAY_SECONDS=0") // for the Python examples; env can override it
	return harness.StartProcess(t, "env", slices.Concat(settings, env, []string{interpreter, program})...)
}

// awaitPort waits until a process listens. Loading a framework can take longer than Patience on a busy machine.
func awaitPort(t *testing.T, p *harness.Process, address string) {
	t.Helper()

	harness.Eventually(t, 4*harness.Patience, "a listener at "+address, func(ctx context.Context) (bool, string) {
		if !p.Running() {
			t.Fatalf("the program ended before it listened at %s", address)
		}

		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return false, err.Error()
		}
		must(t, conn.Close())
		return true, ""
	})
}

// applyRemoteAgent applies the example's manifest, which sets only cardURL, with another name and address.
func applyRemoteAgent(t *testing.T, s *harness.Space, d deployment, url string) {
	t.Helper()

	manifest := d.framework.readFile(t, "remoteagent.yaml")
	replacer := strings.NewReplacer("name: "+d.framework.name(), "name: "+d.name(), "http://127.0.0.1:8000", url)
	path := filepath.Join(t.TempDir(), "remoteagent.yaml")
	must(t, os.WriteFile(path, []byte(replacer.Replace(manifest)), 0o600))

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
	r.plugin(append([]string{"create", r.job, "--agent", r.name(), "--text", r.withOrder(text)}, flags...)...)
}

// createExpecting creates the job from a manifest with an expectation.
func (r *trial) createExpecting(text string, expect *v1alpha1.Expectation) {
	r.t.Helper()

	job := r.space.Message(r.job, r.withOrder(text)).Agent(r.name()).Build()
	job.Spec.Expect = expect
	r.space.Create(job)
}

// withOrder replaces ID in a text with the order.
func (r *trial) withOrder(text string) string { return strings.ReplaceAll(text, "ID", r.order) }

func (r *trial) events() orderEvents { return r.callShop(r.t, http.MethodGet, r.order) }

// createHeld creates a job whose model waits for release before it calls the tool, and waits until the model has it.
func (r *trial) createHeld() {
	r.t.Helper()

	r.create("Ship order ID when released")
	r.awaitModel()
}

// awaitModel waits until the model has been asked about the order.
func (r *trial) awaitModel() {
	r.t.Helper()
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
	// While a message is in doubt, the reason depends on the timing.
	isInDoubt := d.Status.Phase == v1alpha1.PhaseSending || d.Status.Phase == v1alpha1.PhaseUnknown
	if isObvious || isInDoubt {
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
		outcome += compareResult(mainResult(d), r.withOrder(wantResult))
	}
	return outcome + compareToolRuns(r.events().toolRuns(), wantToolRuns)
}

// mainResult returns a job's main result, without the newline that Strands 1.72 for Python appends.
func mainResult(d *v1alpha1.Delegation) string {
	return strings.TrimSuffix(d.Status.Result.Preview, "\n")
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
