// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package harness runs the operator and its agents as processes, against a real API server. Tests observe them from
// outside: through the API, the agent's ledger, and proxies on both sides of the manager.
package harness

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/go-logr/logr"
	appsv1 "k8s.io/api/apps/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

const (
	// OperatorNamespace is the manager's namespace in config/default.
	OperatorNamespace = "delegation-operator-system"
	serviceAccount    = "delegation-operator-controller-manager"

	// Installation is the default kustomization: config/default, with all Secrets, and the rights that push needs.
	Installation = "test/util/harness/install"
	// Nothing is for tests that install the operator themselves and call StartDeployment.
	Nothing = ""
)

// Scheme has the built-in kinds and this project's.
var Scheme = runtime.NewScheme()

func init() {
	utilruntime.Must(clientgoscheme.AddToScheme(Scheme))
	utilruntime.Must(v1alpha1.AddToScheme(Scheme))
}

// Cluster is the API server that the tests of a package share.
type Cluster struct {
	config    *rest.Config
	manifests string
	prepare   sync.Once
	// err is the result of install.
	err   error
	admin client.WithWatch
	// token is the manager's. It has only the manifests' permissions, so a missing one fails the tests.
	token string
}

// NewCluster returns the cluster of an administrator's config, with Installation.
func NewCluster(config *rest.Config) *Cluster { return NewClusterWith(config, Installation) }

// NewClusterWith returns the cluster of an administrator's config. The first call of Space applies the manifests, a
// kustomization relative to the root of the repository.
func NewClusterWith(config *rest.Config, manifests string) *Cluster {
	// controller-runtime warns if no logger is set.
	log.SetLogger(logr.Discard())

	config = rest.CopyConfig(config)
	// Tests poll often; a rate limit would delay them.
	config.QPS = -1
	return &Cluster{config: config, manifests: manifests}
}

// install applies the manifests and requests a token of the manager's ServiceAccount.
func (c *Cluster) install(t testing.TB) error {
	var err error
	c.admin, err = client.NewWithWatch(c.config, client.Options{Scheme: Scheme})
	if err != nil {
		return err
	}
	if c.manifests == Nothing {
		return nil
	}

	s := &Space{t: t, Cluster: c, Client: c.admin, Namespace: metav1.NamespaceDefault}
	manifests := filepath.Join(Root(t), filepath.FromSlash(c.manifests))
	s.installApproverPolicy()
	// envtest has installed the CRDs and owns their fields.
	if out, err := s.TryKubectl("apply", "--server-side", "--force-conflicts", "-k", manifests); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}

	s.awaitKinds()
	s.AwaitAuthorPolicy()
	c.token, err = c.tokenOf(t, OperatorNamespace, serviceAccount)
	return err
}

// tokenOf requests a token of a ServiceAccount.
func (c *Cluster) tokenOf(t testing.TB, namespace, name string) (string, error) {
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	request := &authenticationv1.TokenRequest{}
	if err := c.admin.SubResource("token").Create(t.Context(), account, request); err != nil {
		return "", fmt.Errorf("token of the ServiceAccount %s/%s: %w", namespace, name, err)
	}
	return request.Status.Token, nil
}

// Space is one test's namespace in a cluster.
type Space struct {
	*Cluster
	// Client may do everything.
	Client client.Client
	// Namespace has a name that no other test has.
	Namespace string
	// ManagerBinary is the program that managers start from; bin/manager if empty.
	ManagerBinary string
	t             testing.TB
}

// Space creates a namespace for a test. It is never deleted: envtest has no namespace controller.
func (c *Cluster) Space(t testing.TB) *Space {
	t.Helper()
	c.prepare.Do(func() { c.err = c.install(t) })
	if c.err != nil {
		t.Fatalf("preparing the cluster: %v", c.err)
	}

	ns := &corev1.Namespace{}
	ns.GenerateName = "test-"
	must(t, c.admin.Create(t.Context(), ns))
	return &Space{t: t, Cluster: c, Client: c.admin, Namespace: ns.Name}
}

// GrantTokens lets the manager request the tokens of the namespace's ServiceAccounts.
func (s *Space) GrantTokens() {
	s.t.Helper()
	s.Kubectl("create", "rolebinding", "tokens", "--clusterrole=delegation-operator-serviceaccount-token-role",
		"--serviceaccount="+OperatorNamespace+":"+serviceAccount)

	Eventually(s.t, Patience, "the role to be in force", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("auth", "can-i", "create", "serviceaccounts", "--subresource=token",
			"--as=system:serviceaccount:"+OperatorNamespace+":"+serviceAccount)
		return err == nil, out
	})
}

// In returns the same space for a subtest.
func (s *Space) In(t testing.TB) *Space {
	out := *s
	out.t = t
	return &out
}

// Root returns the root of the repository.
func Root(t testing.TB) string {
	t.Helper()
	root, err := testenv.Root()
	must(t, err)
	return root
}

// Kubeconfig returns the path of an administrator's kubeconfig for the namespace.
func (s *Space) Kubeconfig() string {
	return s.kubeconfig(s.config.Host, s.config.CAData,
		&clientcmdapi.AuthInfo{ClientCertificateData: s.config.CertData, ClientKeyData: s.config.KeyData})
}

// kubeconfig writes a kubeconfig and returns its path.
func (s *Space) kubeconfig(server string, ca []byte, user *clientcmdapi.AuthInfo) string {
	s.t.Helper()
	const name = "test"
	config := clientcmdapi.NewConfig()
	config.CurrentContext = name
	config.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name, Namespace: s.Namespace}
	config.Clusters[name] = &clientcmdapi.Cluster{Server: server, CertificateAuthorityData: ca}
	config.AuthInfos[name] = user

	path := filepath.Join(s.t.TempDir(), "kubeconfig")
	must(s.t, clientcmd.WriteToFile(*config, path))
	return path
}

// StartManager runs the operator for the namespace, with its own ServiceAccount's permissions.
func (s *Space) StartManager(flags ...string) *Process {
	return s.startManager(s.config.Host, s.config.CAData, flags)
}

// StartManagerBehind runs the operator with a proxy between it and the API server.
func (s *Space) StartManagerBehind(p *APIProxy, flags ...string) *Process {
	return s.startManager(p.url, p.ca, flags)
}

// StartManagerAt runs the operator against another API server of the cluster.
func (s *Space) StartManagerAt(server string, flags ...string) *Process {
	return s.startManager(server, s.config.CAData, flags)
}

// StartTracingManager runs the operator behind a proxy. It exports its spans to the collector.
func (s *Space) StartTracingManager(p *APIProxy, c *Collector) *Process {
	return s.startManager(p.url, p.ca, nil,
		"OTEL_EXPORTER_OTLP_ENDPOINT="+c.URL, "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "OTEL_BSP_SCHEDULE_DELAY=20")
}

// StartManagerTrusting runs the operator with the certificates of a PEM file among the system's CAs.
func (s *Space) StartManagerTrusting(file string) *Process {
	return s.startManager(s.config.Host, s.config.CAData, nil, "SSL_CERT_FILE="+file)
}

func (s *Space) startManager(server string, ca []byte, flags []string, env ...string) *Process {
	s.t.Helper()
	kubeconfig := s.kubeconfig(server, ca, &clientcmdapi.AuthInfo{Token: s.token})
	args := append([]string{
		"--kubeconfig", kubeconfig,
		"--namespaces", s.Namespace,
		"--health-probe-bind-address", "0",
		"--egress-allow=127.0.0.0/8",
	}, flags...)
	return startProcess(s.t, env, cmp.Or(s.ManagerBinary, testenv.Binary(s.t, "manager")), args)
}

// StartDeployment runs the operator with the arguments and the ServiceAccount of an installed Deployment. There is no
// kubelet, so extra flags supply the cluster, the namespace and a free port.
func (s *Space) StartDeployment(namespace, name string, flags ...string) *Process {
	s.t.Helper()
	s.awaitKinds()

	deployment := &appsv1.Deployment{}
	must(s.t, s.Client.Get(s.t.Context(), client.ObjectKey{Namespace: namespace, Name: name}, deployment))
	pod := deployment.Spec.Template.Spec
	container := pod.Containers[0]
	runsOnlyManager := len(pod.Containers) == 1 && slices.Equal(container.Command, []string{"/manager"})
	needsKubelet := len(container.Env) > 0 || len(container.VolumeMounts) > 0
	if !runsOnlyManager || needsKubelet {
		s.t.Fatalf("can't run this pod as a plain process: %v", pod)
	}

	token, err := s.tokenOf(s.t, namespace, pod.ServiceAccountName)
	must(s.t, err)
	localFlags := []string{
		"--kubeconfig", s.kubeconfig(s.config.Host, s.config.CAData, &clientcmdapi.AuthInfo{Token: token}),
		"--leader-election-namespace", namespace,
		"--health-probe-bind-address", FreeAddress(s.t),
	}
	binary := cmp.Or(s.ManagerBinary, testenv.Binary(s.t, "manager"))
	return StartProcess(s.t, binary, slices.Concat(container.Args, localFlags, flags)...)
}

// Kubectl runs kubectl as an administrator in the namespace and returns what it printed.
func (s *Space) Kubectl(args ...string) string {
	s.t.Helper()
	out, err := s.TryKubectl(args...)
	if err != nil {
		s.t.Fatalf("kubectl %q: %v: %s", args, err, out)
	}
	return out
}

// TryKubectl is Kubectl for a command that may fail.
func (s *Space) TryKubectl(args ...string) (string, error) {
	out, err := s.newKubectl(args...).CombinedOutput()
	return string(out), err
}

// Ran is the result of a command of the kubectl plugin.
type Ran struct {
	Stdout string
	Stderr string
	// Output has both streams.
	Output string
	Code   int
}

// Plugin runs kubectl delegation as an administrator in the namespace, with input on stdin.
func (s *Space) Plugin(input string, args ...string) Ran {
	s.t.Helper()
	var stdout, stderr bytes.Buffer
	code := s.plugin(input, &stdout, &stderr, args)
	return Ran{Stdout: stdout.String(), Stderr: stderr.String(), Output: stdout.String() + stderr.String(), Code: code}
}

// Seen is Plugin with stdout and stderr interleaved, as on a terminal.
func (s *Space) Seen(args ...string) Ran {
	s.t.Helper()
	var screen bytes.Buffer
	code := s.plugin("", &screen, &screen, args)
	return Ran{Stdout: screen.String(), Stderr: screen.String(), Output: screen.String(), Code: code}
}

func (s *Space) plugin(input string, stdout, stderr *bytes.Buffer, args []string) int {
	s.t.Helper()
	testenv.Binary(s.t, "kubectl-delegation") // fails if it isn't built
	cmd := s.newKubectl(append([]string{"delegation"}, args...)...)
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	if input != "" {
		cmd.Stdin = strings.NewReader(input)
	}

	err := cmd.Run()
	if cmd.ProcessState.ExitCode() < 0 { // not started, or timed out
		s.t.Fatalf("kubectl delegation %q: %v: %s%s", args, err, stdout, stderr)
	}
	return cmd.ProcessState.ExitCode()
}

// StartPlugin runs the plugin in the background.
func (s *Space) StartPlugin(args ...string) *Process {
	return StartProcess(s.t, testenv.Binary(s.t, "kubectl-delegation"), append(args, "--kubeconfig", s.Kubeconfig())...)
}

// Shell runs commands with bash in an empty directory, and returns their output.
func (s *Space) Shell(commands string) string {
	s.t.Helper()
	cmd := s.Command("bash", "-c", commands)
	cmd.Dir = s.t.TempDir()

	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	return string(out)
}

// choices matches the alternatives in a suggested command, such as (--done | --abandon).
var choices = regexp.MustCompile(`\(.*\)`)

// RunRemedy runs the command that describe suggests for a Delegation, and returns its output.
func (s *Space) RunRemedy(name string) string {
	s.t.Helper()
	return s.Shell(s.SuggestedCommand(name))
}

// RunCommand runs the resolution that describe offers for an action. replace has pairs of old and new text.
func (s *Space) RunCommand(name, action string, replace ...string) {
	s.t.Helper()

	command := s.SuggestedCommand(name)
	flag := regexp.MustCompile("--" + strings.ToLower(action) + "( TASK)?").FindString(command)
	if flag == "" {
		s.t.Fatalf("describe doesn't offer %s: %s", action, command)
	}

	s.Shell(strings.NewReplacer(replace...).Replace(choices.ReplaceAllString(command, flag)))
}

// SuggestedCommand returns the command in the last line of describe.
func (s *Space) SuggestedCommand(name string) string {
	s.t.Helper()

	description := strings.TrimSpace(s.Plugin("", "describe", name).Stdout)
	command := strings.TrimSpace(description[strings.LastIndex(description, "\n")+1:])
	if !strings.HasPrefix(command, "kubectl ") {
		s.t.Fatalf("describe suggests no command:\n%s", description)
	}

	return command
}

func (s *Space) newKubectl(args ...string) *exec.Cmd {
	return s.Command(filepath.Join(testenv.Assets(s.t), "kubectl"), args...)
}

// Command returns a command that finds kubectl, the plugin and the cluster. It is killed after Patience.
func (s *Space) Command(program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(s.t.Context(), Patience)
	s.t.Cleanup(cancel)

	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+s.Kubeconfig(),
		"PATH="+testenv.Assets(s.t)+":"+filepath.Join(Root(s.t), "bin")+":"+os.Getenv("PATH"))
	return cmd
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
