// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestNginxRateLimit sends a batch through a gateway whose refusals are ambiguous. The RemoteAgent declares the limit,
// and otherwise has the defaults.
func TestNginxRateLimit(t *testing.T) {
	requireIsolation(t)

	const (
		jobs              = 40
		requestsPerMinute = 60
	)
	agent := Start(t, JS)
	gatewayURL := startNginx(t, agent.URL, requestsPerMinute)

	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent("").With(func(spec *v1alpha1.RemoteAgentSpec) {
		*spec = v1alpha1.RemoteAgentSpec{CardURL: gatewayURL, Delivery: v1alpha1.Delivery{RequestsPerMinute: requestsPerMinute}}
	}).Build())
	s.AwaitAgentReady(harness.AgentName)

	status := s.Kubectl("get", "remoteagent", harness.AgentName, "-o", "jsonpath={.status}")
	if strings.Contains(status, agent.URL) {
		t.Fatalf("the operator bypasses the gateway: %s", status)
	}

	for i := range jobs {
		name := fmt.Sprint("job-", i)
		s.Create(s.Message(name, "work 3000").MessageID(name).Build())
	}

	for _, job := range s.Delegations() {
		ended := s.AwaitWithin(6*time.Minute, job.Name, "to end", hasEnded)
		if ended.Status.Phase != v1alpha1.PhaseCompleted {
			t.Errorf("%s; want Completed", harness.Describe(ended))
		}
		if runs := agent.Record(job.Name).Executed; runs != 1 {
			t.Errorf("%s ran %d times; want once", job.Name, runs)
		}
	}
}

// startNginx runs nginx in front of an agent until the test ends, and returns its URL.
func startNginx(t *testing.T, agentURL string, requestsPerMinute int) string {
	t.Helper()
	template, err := os.ReadFile("testdata/nginx.conf")
	must(t, err)

	dir := t.TempDir()
	address := harness.FreeAddress(t)
	values := strings.NewReplacer("{address}", address, "{agent}", agentURL, "{rate}", strconv.Itoa(requestsPerMinute))
	must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(values.Replace(string(template))), 0o600))

	nginx := harness.StartProcess(t, "nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf")
	t.Cleanup(func() { t.Logf("nginx refused %d requests", strings.Count(nginx.Output(), "limiting requests")) })
	harness.AwaitListener(t, address)
	return "http://" + address
}
