// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

const (
	firingAlerts  = 3
	receiverToken = "s3cret"
	hostileLabel  = "$(exit 1) `exit 1` '\" \\ *\n--agent=other"
)

// Two Alertmanagers that don't gossip both send every notification, and repeat it. The agent neither deduplicates nor
// lists its tasks, so only examples/alertmanager prevents a second task.
func TestAlertmanagerExampleStartsOneTaskPerAlert(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Script: "hold", ListNothing: true})
	example := applyAlertExample(t, s, agent.URL)
	s.StartManager()

	// The alerts begin to fire while the receiver is down.
	alertmanagers := []string{example.startAlertmanager(), example.startAlertmanager()}
	startsAt := time.Now()
	for i, address := range alertmanagers {
		fireAlerts(t, address, startsAt, 90+i)
	}

	receiver := example.startReceiver()
	for _, authorization := range []string{"", "Bearer ", "Bearer wrong"} {
		code := postJSON(t, example.address+"/hooks/alerts", authorization, struct{}{})
		if code != http.StatusUnauthorized {
			t.Errorf("Authorization %q: HTTP %d; want 401", authorization, code)
		}
	}

	// The Alertmanagers have different annotations, which must not change the message.
	awaitLogCount(t, receiver, " unchanged\n", firingAlerts)
	repeatNotifications(t, alertmanagers)
	awaitLogCount(t, receiver, " unchanged\n", 3*firingAlerts)
	if strings.Contains(receiver.Output(), "already exists") {
		t.Error("the deliveries of an alert produced different messages")
	}

	jobs := finishAlertJobs(t, s, agent)
	for _, job := range jobs {
		if got := job.Labels["alertname"]; got != "Disk-full" {
			t.Errorf("job %s has the label alertname=%q; want Disk-full", job.Name, got)
		}
	}

	// Shortening the TTL stands in for waiting a week. The alerts keep firing.
	receiver.Kill()
	for _, job := range jobs {
		s.Patch(job.Name, `{"spec":{"ttlSecondsAfterFinished":1}}`)
	}
	for _, job := range jobs {
		s.AwaitGone(&job)
	}

	restarted := example.startReceiver("TTL_SECONDS=1")
	repeatNotifications(t, alertmanagers)
	skipped := awaitLogCount(t, restarted, " skipped: ", 2*firingAlerts)
	if n := len(s.Delegations()); n != 0 {
		t.Errorf("%d jobs after the TTL; want none", n)
	}

	ledger := agent.Ledger()
	if len(ledger.Tasks) != firingAlerts {
		t.Errorf("%d tasks; want %d", len(ledger.Tasks), firingAlerts)
	}
	if ledger.MostRunning != 2 {
		t.Errorf("up to %d tasks ran at a time; want 2", ledger.MostRunning)
	}
	for _, task := range ledger.Tasks {
		if got := gjson.Get(task.Parts[1], "labels.path").Str; got != hostileLabel {
			t.Errorf("the agent received the label %q; want %q", got, hostileLabel)
		}
	}

	accepted := strings.Count(receiver.Output(), " created\n") + strings.Count(receiver.Output(), " unchanged\n")
	t.Logf("%d alerts: %d deliveries before the TTL, %d after it, %d tasks", firingAlerts, accepted, skipped, len(ledger.Tasks))
}

// alertExample is a copy of examples/alertmanager with local addresses and short intervals. group_interval is 30 seconds,
// because it is also a notification's timeout: on a busy machine, abandoned notifications would pile up in the receiver.
type alertExample struct {
	t       *testing.T
	space   *harness.Space
	dir     string
	address string // of the receiver
}

func applyAlertExample(t *testing.T, s *harness.Space, agentURL string) *alertExample {
	t.Helper()
	for _, program := range []string{"prometheus-alertmanager", "webhook", "jq"} {
		_, err := exec.LookPath(program)
		need.Installed(t, err)
	}

	e := &alertExample{t: t, space: s, dir: t.TempDir(), address: harness.FreeAddress(t)}
	s.Shell(fmt.Sprintf(`set -e; cd %q; cp %q/examples/alertmanager/* .
		sed -i -E -e 's|namespace: alerts|namespace: %s|' \
			-e 's|cardURL: .*|cardURL: %s\n  updates: {pollInterval: 1s}|' \
			-e 's|alert-receiver.alerts.svc:9000|%s|' \
			-e 's/(group_wait|repeat_interval): .*/\1: 1ms/' \
			-e 's/group_interval: .*/group_interval: 30s/' \
			-e "s|/etc/alertmanager/secrets/alert-receiver|$PWD|" *.yaml
		echo %s >token
		kubectl apply -k .
		kubectl config view --raw -o json |
			jq --arg token "$(kubectl create token alert-receiver)" '.users[0].user = {token: $token}' >kubeconfig`,
		e.dir, harness.Root(t), s.Namespace, agentURL, e.address, receiverToken))
	return e
}

// startReceiver runs webhook with the Deployment's arguments, environment and ServiceAccount.
func (e *alertExample) startReceiver(env ...string) *harness.Process {
	container := gjson.Get(e.space.Kubectl("get", "deployment/alert-receiver", "-o=json"), "spec.template.spec.containers.0")
	path := filepath.Dir(testenv.Binary(e.t, "kubectl-delegation")) + ":" + os.Getenv("PATH")
	host, port, _ := strings.Cut(e.address, ":")

	args := []string{"--chdir=" + e.dir, "PATH=" + path, "TMPDIR=" + e.dir, "KUBECONFIG=kubeconfig"}
	for _, variable := range container.Get("env").Array() {
		value := variable.Get("value").Str
		if variable.Get("valueFrom.secretKeyRef").Exists() {
			value = receiverToken
		}
		args = append(args, variable.Get("name").Str+"="+value)
	}
	args = append(args, env...)

	args = append(args, "webhook", "-ip="+host, "-port="+port)
	for _, arg := range container.Get("args").Array() {
		args = append(args, arg.Str)
	}

	receiver := harness.StartProcess(e.t, "env", args...)
	harness.AwaitListener(e.t, e.address)
	return receiver
}

// startAlertmanager runs an Alertmanager without peers, and returns its address.
func (e *alertExample) startAlertmanager() string {
	address := harness.FreeAddress(e.t)
	harness.StartProcess(e.t, "prometheus-alertmanager", "--config.file="+filepath.Join(e.dir, "alertmanager.yaml"),
		"--storage.path="+e.t.TempDir(), "--web.listen-address="+address, "--web.external-url=http://"+address, "--cluster.listen-address=")
	harness.AwaitListener(e.t, address)
	return address
}

// fireAlerts posts one group of alerts to an Alertmanager, as Prometheus does.
func fireAlerts(t *testing.T, address string, startsAt time.Time, value int) {
	t.Helper()
	alerts := make([]map[string]any, firingAlerts)
	for i := range alerts {
		alerts[i] = map[string]any{
			"labels":      map[string]string{"alertname": "Disk full!", "delegate": "true", "node": strconv.Itoa(i), "path": hostileLabel},
			"annotations": map[string]string{"value": strconv.Itoa(value)},
			"startsAt":    startsAt,
			"endsAt":      startsAt.Add(time.Hour),
		}
	}

	code := postJSON(t, address+"/api/v2/alerts", "", alerts)
	if code != http.StatusOK {
		t.Fatalf("Alertmanager responded with HTTP %d", code)
	}
}

// repeatNotifications makes each Alertmanager notify once more. A reload saves the wait for group_interval.
func repeatNotifications(t *testing.T, alertmanagers []string) {
	t.Helper()
	for _, address := range alertmanagers {
		code := postJSON(t, address+"/-/reload", "", nil)
		if code != http.StatusOK {
			t.Fatalf("reloading Alertmanager: HTTP %d; want 200", code)
		}
	}
}

// finishAlertJobs waits until the agent is at its limit, lets all tasks complete, and returns their jobs.
func finishAlertJobs(t *testing.T, s *harness.Space, agent *harness.ScriptedAgent) []v1alpha1.Delegation {
	t.Helper()
	jobs := s.Delegations()
	if len(jobs) != firingAlerts {
		t.Fatalf("%d jobs; want %d", len(jobs), firingAlerts)
	}

	harness.Eventually(t, harness.Patience, "two running tasks", func(context.Context) (bool, string) {
		running := agent.Ledger().MostRunning
		return running >= 2, strconv.Itoa(running)
	})
	for range jobs {
		agent.Release("Investigate") // the prompt's first word
	}

	for _, job := range jobs {
		s.AwaitPhase(job.Name, v1alpha1.PhaseCompleted)
		if ttl := ptr.Deref(job.Spec.TTLSecondsAfterFinished, 0); ttl != 7*24*60*60 {
			t.Errorf("%s has a TTL of %d seconds; want 7 days", job.Name, ttl)
		}
	}
	return jobs
}

// awaitLogCount waits until a process has written a text at least n times, and returns the count.
func awaitLogCount(t *testing.T, p *harness.Process, text string, n int) (count int) {
	t.Helper()
	harness.Eventually(t, harness.Patience, fmt.Sprintf("%q to be logged %d times", text, n), func(context.Context) (bool, string) {
		count = strings.Count(p.Output(), text)
		return count >= n, strconv.Itoa(count)
	})
	return count
}

// postJSON posts a value to HOST:PORT/PATH, and returns the status code.
func postJSON(t *testing.T, target, authorization string, value any) int {
	t.Helper()
	body, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}

	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+target, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	if authorization != "" {
		request.Header.Set("Authorization", authorization)
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close() // only the status matters
	return response.StatusCode
}
