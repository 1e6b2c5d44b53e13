// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/config"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/e2e/agent/ledger"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var (
	repository = flag.String("repository", "", "the images are REPOSITORY/{manager,test-agent,python-adk}:TAG")
	tag        = flag.String("tag", "test", "the tag of the images")
)

const (
	release = "delegation-operator"
	chart   = "../../charts/delegation-operator"
	manager = release + "-controller-manager"

	// responseDelay is how long the finance agents hold back a response. The tests stop pods during that time.
	responseDelay = 10 * time.Second
	// patience limits each wait. It covers pulling images and the work of a crowded manager.
	patience = 4 * time.Minute
)

var crds = []string{
	"delegationreceipts.a2a.delegation.dev",
	"delegations.a2a.delegation.dev",
	"delegationschedules.a2a.delegation.dev",
	"remoteagents.a2a.delegation.dev",
}

// installation is the chart and its agents in the cluster.
type installation struct {
	t       *testing.T
	cluster *harness.Cluster
	api     kubernetes.Interface

	// system is the namespace of the release.
	system string
	// agents is the namespace of the Services finance, honest and hostile.
	agents string
	// books has the honest tenant's Delegations, and the sidecar sample.
	books *harness.Space
}

// connect refuses a cluster with the operator's CRDs, because the cleanup deletes them with all Delegations.
func connect(t *testing.T) *installation {
	t.Helper()
	if *repository == "" {
		t.Skip("needs a cluster with nodes: run make test-cluster")
	}
	if os.Getenv("KUBECONFIG") == "" {
		t.Fatal("KUBECONFIG is empty: set it to a cluster that the tests may overload")
	}

	restConfig, err := config.GetConfig()
	must(t, err)
	api, err := kubernetes.NewForConfig(restConfig)
	must(t, err)
	in := &installation{t: t, cluster: harness.NewClusterWith(restConfig, harness.Nothing), api: api}

	found := in.kubectl(append([]string{"get", "crd", "--ignore-not-found", "--output=name"}, crds...)...)
	if found != "" {
		t.Fatalf("the cluster already has the operator's CRDs, so use another cluster:\n%s", found)
	}
	return in
}

// during returns the same installation for a subtest.
func (in *installation) during(t *testing.T) *installation {
	out := *in
	out.t = t
	out.books = in.books.In(t)
	return &out
}

// createNamespace creates a namespace that enforces the Pod Security level restricted, until the test ends.
func (in *installation) createNamespace() *harness.Space {
	s := in.cluster.Space(in.t)
	in.t.Cleanup(func() {
		in.cleanUp("kubectl", "delete", "namespace", s.Namespace, "--ignore-not-found", "--timeout=10m")
	})
	in.kubectl("label", "namespace", s.Namespace, "pod-security.kubernetes.io/enforce=restricted")
	return s
}

func (in *installation) install() {
	in.system = in.createNamespace().Namespace
	in.agents = in.createNamespace().Namespace
	in.books = in.createNamespace()
	in.t.Cleanup(in.removeOperator)

	in.deployAgent("finance", "manager", "/finance-agent", "--listen=:8090, --dedup=false, --delay-response="+responseDelay.String())
	in.deployAgent("honest", "test-agent", "/test-agent", "")
	in.deploySidecarSample()
	in.helm("install", release, chart, "--values", chart+"/values-ha.yaml", "--values", in.render("values.yaml", nil))
	in.awaitRollouts(in.system, in.agents, in.books.Namespace)

	in.createRemoteAgents()
}

// createRemoteAgents registers the honest tenant's agents, and waits until they are ready.
func (in *installation) createRemoteAgents() {
	books := in.books
	in.kubectl("create", "serviceaccount", "sender", "--namespace", books.Namespace)
	in.kubectl("create", "rolebinding", "tokens", "--namespace", books.Namespace,
		"--clusterrole", release+"-serviceaccount-token-role", "--serviceaccount", in.system+":"+manager)

	sidecarURL := "http://finance." + books.Namespace + ".svc"
	books.Create(
		books.RemoteAgent(in.agentURL("finance")).AttemptTimeout(2*responseDelay).Build(),
		books.RemoteAgent(sidecarURL).Named("sidecar").AttemptTimeout(2*responseDelay).ServiceAccountToken("sender", sidecarURL).Build(),
		books.RemoteAgent("").Named("honest").Endpoint(in.agentURL("honest")+"/honest").Build(),
	)

	for _, name := range []string{"finance", "sidecar", "honest"} {
		books.AwaitAgentReady(name)
	}
}

func (in *installation) deployAgent(name, image, command, args string) {
	manifest := in.render("agent.yaml", map[string]string{
		"NAME":    name,
		"IMAGE":   *repository + "/" + image + ":" + *tag,
		"COMMAND": command,
		"ARGS":    args,
	})
	in.kubectl("apply", "--namespace", in.agents, "--filename", manifest)
}

func (in *installation) agentURL(name string) string {
	return "http://" + name + "." + in.agents + ".svc"
}

func (in *installation) deploySidecarSample() {
	dir := in.t.TempDir()
	must(in.t, os.CopyFS(filepath.Join(dir, "samples"), os.DirFS("../../examples/dedup-proxy")))

	overlay := in.render("sidecar.yaml", map[string]string{
		"SAMPLE":        "samples/example",
		"DELAY":         responseDelay.String(),
		"TASK_DURATION": (2 * responseDelay).String(),
	})
	must(in.t, os.Rename(overlay, filepath.Join(dir, "kustomization.yaml")))

	in.kubectl("apply", "--namespace", in.books.Namespace, "--kustomize", dir)
}

// removeOperator removes what a failed test has left. Without a manager, finalizers would block the deletion.
func (in *installation) removeOperator() {
	in.cleanUp("helm", "uninstall", release, "--namespace", in.system, "--ignore-not-found")
	in.cleanUp("kubectl", append([]string{"delete", "crd", "--ignore-not-found", "--wait=false"}, crds...)...)

	removeFinalizers := client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`))
	for _, kind := range []string{"Delegation", "RemoteAgent"} {
		list := &metav1.PartialObjectMetadataList{}
		list.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(kind + "List"))
		_ = in.books.Client.List(context.Background(), list) // the CRD may be gone

		for _, object := range list.Items {
			// If this fails, the deletion of the namespace reports it.
			_ = in.books.Client.Patch(context.Background(), &object, removeFinalizers)
		}
	}
}

// render replaces the variables in a file of testdata, and returns the path of the result.
func (in *installation) render(name string, more map[string]string) string {
	in.t.Helper()

	variables := map[string]string{"REPOSITORY": *repository, "TAG": *tag, "SYSTEM": in.system, "AGENTS": in.agents}
	maps.Copy(variables, more)

	template, err := os.ReadFile(filepath.Join("testdata", name))
	must(in.t, err)
	text := os.Expand(string(template), func(key string) string { return variables[key] })

	path := filepath.Join(in.t.TempDir(), name)
	must(in.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (in *installation) kubectl(args ...string) string {
	in.t.Helper()
	out, err := run("kubectl", args...)
	must(in.t, err)
	return out
}

func (in *installation) helm(args ...string) {
	in.t.Helper()
	_, err := run("helm", append(args, "--namespace", in.system)...)
	must(in.t, err)
}

// cleanUp runs a command whose failure doesn't stop the rest of a cleanup.
func (in *installation) cleanUp(program string, args ...string) {
	if _, err := run(program, args...); err != nil {
		in.t.Error(err)
	}
}

func run(program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// await is harness.Eventually for checks that are too expensive to repeat more than once a second.
func (in *installation) await(what string, check func() (ok bool, saw string)) {
	in.t.Helper()

	deadline := time.Now().Add(patience)
	for {
		ok, saw := check()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			in.t.Fatalf("waited %s for %s; last seen: %s", patience, what, saw)
		}

		time.Sleep(time.Second)
	}
}

// awaitRollouts waits until the Deployments in the namespaces are ready and their old pods are gone.
func (in *installation) awaitRollouts(namespaces ...string) {
	in.t.Helper()

	isTerminating := func(pod corev1.Pod) bool { return pod.DeletionTimestamp != nil }
	for _, namespace := range namespaces {
		in.kubectl("rollout", "status", "deployment", "--namespace", namespace, "--timeout="+patience.String())
		in.await("the old pods to stop", func() (bool, string) {
			return !slices.ContainsFunc(in.listPods(namespace), isTerminating), "a terminating pod"
		})
	}
}

func (in *installation) listPods(namespace string) []corev1.Pod {
	in.t.Helper()
	pods, err := in.api.CoreV1().Pods(namespace).List(in.t.Context(), metav1.ListOptions{})
	must(in.t, err)
	return pods.Items
}

func (in *installation) findLeader() (pod *corev1.Pod) {
	in.t.Helper()
	in.await("a leader", func() (bool, string) {
		name := in.readLeaseHolder()
		var err error
		pod, err = in.api.CoreV1().Pods(in.system).Get(in.t.Context(), name, metav1.GetOptions{})
		return err == nil && pod.DeletionTimestamp == nil, "the holder " + name
	})
	return pod
}

// readLeaseHolder returns the name of the pod that holds the Lease, or "" if none does.
func (in *installation) readLeaseHolder() string {
	in.t.Helper()
	holder := in.kubectl("get", "lease", v1alpha1.LeaseName, "--namespace", in.system, "--output=jsonpath={.spec.holderIdentity}")
	name, _, _ := strings.Cut(holder, "_")
	return name
}

func (in *installation) awaitTerminating(pod *corev1.Pod) {
	in.t.Helper()
	harness.Eventually(in.t, patience, "the pod to begin its shutdown", func(ctx context.Context) (bool, string) {
		err := in.books.Client.Get(ctx, client.ObjectKeyFromObject(pod), pod)
		return pod.DeletionTimestamp != nil, fmt.Sprint(err)
	})
}

// killPod gives a pod too little time to wait for the responses of the finance agents.
func (in *installation) killPod(pod *corev1.Pod) {
	in.t.Helper()
	in.kubectl("delete", "pod", pod.Name, "--namespace", pod.Namespace, "--grace-period=1")
}

// requireNoRestarts fails if a container of the chart or of the sidecar sample has crashed or run out of memory.
func (in *installation) requireNoRestarts() {
	in.t.Helper()
	for _, pod := range append(in.listPods(in.system), in.listPods(in.books.Namespace)...) {
		for _, c := range append(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses...) {
			if c.RestartCount > 0 {
				in.t.Errorf("%s of %s has restarted %d times: %v", c.Name, pod.Name, c.RestartCount, c.LastTerminationState.Terminated)
			}
		}
	}
}

// setImageVariables sets the variables of docs/install.md#get-the-image to the image and the chart under test.
func (in *installation) setImageVariables(term *harness.Terminal) {
	chartDir := filepath.Join(harness.Root(in.t), "charts", "delegation-operator")
	term.Paste(fmt.Sprintf("IMAGE=%q VERSION=%q CHART=%q", *repository+"/manager", *tag, chartDir))
}

// createGuideNamespace creates a namespace that a guide names, and deletes it when the test ends.
func (in *installation) createGuideNamespace(name string) {
	in.kubectl("create", "namespace", name)
	in.t.Cleanup(func() {
		in.logPodsIfFailed(name)
		in.cleanUp("kubectl", "delete", "namespace", name, "--timeout=10m")
	})
}

func (in *installation) logPodsIfFailed(namespaces ...string) {
	if !in.t.Failed() {
		return
	}

	for _, namespace := range namespaces {
		pods, _ := run("kubectl", "get", "pods", "--namespace", namespace)
		warnings, _ := run("kubectl", "events", "--namespace", namespace, "--types=Warning")
		logs, _ := run("kubectl", "logs", "--namespace", namespace,
			"--selector=app.kubernetes.io/name", "--all-containers", "--prefix", "--tail=20")

		in.t.Logf("%s\n%.5000s\n%.20000s", pods, warnings, logs)
	}
}

// callService begins a request to a Service. It goes through the API server, since tests may have no route to pods.
func (in *installation) callService(verb, namespace, name, path string) *rest.Request {
	return in.api.CoreV1().RESTClient().Verb(verb).Namespace(namespace).
		Resource("services").Name(name + ":http").SubResource("proxy").Suffix(path)
}

func (in *installation) readJSON(request *rest.Request, into any) {
	in.t.Helper()
	in.await("a response from "+request.URL().Path, func() (bool, string) {
		body, err := request.DoRaw(in.t.Context())
		return err == nil && json.Unmarshal(body, into) == nil, fmt.Sprint(err, string(body))
	})
}

// readLedger returns the ledger of the agent honest or hostile.
func (in *installation) readLedger(agent string) ledger.Ledger {
	in.t.Helper()

	var result ledger.Ledger
	in.readJSON(in.callService("GET", in.agents, agent, "ledger"), &result)
	return result
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
