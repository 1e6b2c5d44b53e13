// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
)

// mountServiceAccount makes $HOME the ServiceAccount's directory, and then runs its arguments.
const mountServiceAccount = `mount -t tmpfs pod /var/run && mkdir -p /var/run/secrets/kubernetes.io &&
	ln -s "$HOME" /var/run/secrets/kubernetes.io/serviceaccount && exec "$@"`

func TestRequestTimeoutKeepsTheServiceAccountOfAPod(t *testing.T) {
	t.Parallel()
	need.Installed(t, exec.Command("unshare", "--map-root-user", "--mount", "true").Run())
	s := cluster.Space(t)
	s.Create(s.Delegation("report").Build())
	s.Kubectl("create", "serviceaccount", "runner")
	s.Kubectl("create", "role", "runner", "--verb=list", "--resource=delegations")
	s.Kubectl("create", "rolebinding", "runner", "--role=runner", "--serviceaccount="+s.Namespace+":runner")

	out, err := commandInPod(t, s, "runner", "kubectl-delegation", "get", "--request-timeout=30s").CombinedOutput()

	if err != nil || !strings.Contains(string(out), "report") {
		t.Errorf("got %v and %q, want the job report", err, out)
	}
}

func TestPodNeedsNoPortForward(t *testing.T) {
	t.Parallel()
	need.Installed(t, exec.Command("unshare", "--map-root-user", "--mount", "true").Run())
	s := cluster.Space(t)
	s.Kubectl("create", "serviceaccount", "runner")
	s.Kubectl("create", "role", "runner", "--verb=get", "--resource=remoteagents")
	s.Kubectl("create", "rolebinding", "runner", "--role=runner", "--serviceaccount="+s.Namespace+":runner")
	ra := s.RemoteAgent("http://finance.shop.svc").Build()
	s.Create(ra)
	setAgentStatus(t, s, ra, ra.Spec.CardURL, metav1.ConditionTrue)

	// Without --yes, the command fails after it has shown its plan.
	out, _ := commandInPod(t, s, "runner", "kubectl-delegation", "agent", "probe", ra.Name).CombinedOutput()

	assert.Contains(t, "the output", string(out), "nothing was sent")
	assert.Omits(t, "the output", string(out), "port-forward")
}

// commandInPod returns a command that has a pod's files and variables, and no kubeconfig.
func commandInPod(t *testing.T, s *harness.Space, serviceAccount string, command ...string) *exec.Cmd {
	t.Helper()

	home := t.TempDir()
	for name, content := range map[string]string{
		"token":     strings.TrimSpace(s.Kubectl("create", "token", serviceAccount)),
		"namespace": s.Namespace,
		"ca.crt":    string(config.CAData),
	} {
		if err := os.WriteFile(filepath.Join(home, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	server, err := url.Parse(config.Host)
	if err != nil {
		t.Fatal(err)
	}

	isolation := []string{"--map-root-user", "--mount", "sh", "-c", mountServiceAccount, "pod"}
	cmd := s.Command("unshare", append(isolation, command...)...)
	cmd.Env = append(cmd.Env, "KUBECONFIG=", "HOME="+home,
		"KUBERNETES_SERVICE_HOST="+server.Hostname(), "KUBERNETES_SERVICE_PORT="+server.Port())
	return cmd
}
