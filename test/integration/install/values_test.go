// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestChartPassesHelmLint(t *testing.T) {
	for _, args := range [][]string{
		nil,
		{"-f", filepath.Join(chart(t), "values-ha.yaml")},
		{"-f", "testdata/values-all.yaml"},
		{"-f", "testdata/values-previous.yaml"},
	} {
		if out, err := runHelm(t, append([]string{"lint", "--strict", chart(t)}, args...)...); err != nil {
			t.Errorf("helm lint --strict %q: %v\n%s", args, err, out)
		}
	}
}

// A value that can't be meant is refused by an error that names it.
func TestBadValues(t *testing.T) {
	for _, c := range []struct{ set, want string }{
		{"replica=2", "replica"},
		{"replicas=two", "/replicas"},
		{"replicas=-1", "/replicas"},
		{"image.tag=a:b", "/image/tag"},
		{"image.digest=latest", "/image/digest"},
		{"image.pullPolicy=Sometimes", "/image/pullPolicy"},
		{"podDisruptionBudget.maxUnavailable=some", "/podDisruptionBudget/maxUnavailable"},
		{"podDisruptionBudget.maxUnavailable=0", "/podDisruptionBudget/maxUnavailable"},
		{"podDisruptionBudget.maxUnavailable=0%", "/podDisruptionBudget/maxUnavailable"},
		{"namespaces={Books}", "/namespaces/0"},
		{"credentials.secrets=Some", "/credentials/secrets"},
		{"egress.allow={http://agent}", "/egress/allow/0"},
		{"egress.proxy.url=proxy.example.com:3128", "/egress/proxy/url"},
		{"egress.proxy.url=http://user:password@proxy.example.com", "/egress/proxy/url"},
		{"egress.proxy.exceptions={http://agent}", "/egress/proxy/exceptions/0"},
		{"egress.proxy.credentialsSecret=proxy", "egress.proxy.url"},
		{"bucket.uploadHeaders.authorization=x", "authorization"},
		{"push.url=push.example.com", "/push/url"},
		{"push.enabled=true", "push.url"},
		{"push.url=https://push.example.com", "push.enabled"},
		{"metrics.enabled=yes", "/metrics/enabled"},
		{"metrics.secure=false", "secure"},
		{"serviceMonitor.enabled=true", "metrics.enabled"},
		{"serviceMonitor.interval=often", "/serviceMonitor/interval"},
		{"notifier.enabled=true", "notifier.subscriptions"},
		{"notifier.subscriptions[0].triggers={on-success}", "/notifier/subscriptions/0/triggers/0"},
		{"ui.image=registry.example.com/ui", "image"},
		{"commonLabels.team=1", "/commonLabels/team"},
		{"extraVolumeMounts[0].name=ca", "/extraVolumeMounts/0"},
		{"serviceAccount.name=Operator", "/serviceAccount/name"},
		{"serviceAccount.name=operator,sharedRoles.create=false", "serviceAccount.name"},
		{"crds.keep=1", "/crds/keep"},
		{"crds.install=false,crds.keep=false", "crds.keep"},
		{"extraArgs={event-qps}", "/extraArgs/0"},
		{"topologySpreadConstraints[0].maxSkew=1", "/topologySpreadConstraints/0"},
		{"leaderElection.enabled=false,replicas=2", "leaderElection.enabled"},
	} {
		t.Run(c.set, func(t *testing.T) {
			t.Parallel()
			out, err := runHelm(t, "template", release, chart(t), "--set", c.set)
			if err == nil || !strings.Contains(out, c.want) {
				t.Errorf("helm template: %v; want an error that names %s:\n%s", err, c.want, out)
			}
		})
	}
}

func TestTheWebUIIsOffByDefaultAndHasNoServiceAccountToken(t *testing.T) {
	if strings.Contains(render(t), "delegation-ui") {
		t.Error("the web UI is on by default")
	}
	out := render(t, "--set=ui.enabled=true,namespaces={books}", "--show-only=templates/ui.yaml")
	if !strings.Contains(out, "automountServiceAccountToken: false") ||
		strings.Contains(out, "serviceAccount") || !strings.Contains(out, "--namespaces=books") {
		t.Error(out)
	}
}

func TestPodSettingsReachEachDeployment(t *testing.T) {
	const shared = "--set=podLabels.team=books,podAnnotations.mesh=off,priorityClassName=high,nodeSelector.pool=ops," +
		"image.repository=mirror/operator,image.tag=v2,image.pullPolicy=Always,podSecurityContext.fsGroup=2000"
	const programs = "--set=ui.enabled=true,notifier.enabled=true,notifier.services.slack.token=t," +
		"notifier.subscriptions[0].recipients={slack:ops}"
	const env = "--set=env[0].name=OF_deployment,ui.env[0].name=OF_ui,notifier.env[0].name=OF_notifier"
	for _, template := range []string{"deployment", "ui", "notifier"} {
		out := render(t, shared, programs, env, "--show-only=templates/"+template+".yaml")
		for _, want := range []string{
			"team: books", `mesh: "off"`, "priorityClassName: high", "pool: ops", "imagePullPolicy: Always",
			"image: mirror/operator:v2", "fsGroup: 2000", "runAsNonRoot: true", "name: OF_" + template,
		} {
			if !strings.Contains(out, want) || strings.Count(out, "name: OF_") != 1 { // the manager's variables may hold keys
				t.Errorf("%s.yaml lacks %q, or has the variables of another program:\n%s", template, want, out)
			}
		}
	}
}

func TestProductionValuesGiveTheManagerAndTheNotifierANetworkPolicy(t *testing.T) {
	const notifier = "--set=notifier.enabled=true,notifier.services.slack.token=t,notifier.subscriptions[0].recipients={slack:ops}"
	objects := decode(t, render(t, "-f", filepath.Join(chart(t), "values-production.yaml"), notifier))

	var selectors []labels.Selector
	pods := map[string]labels.Set{}
	for _, u := range objects {
		switch u.GetKind() {
		case "NetworkPolicy":
			selected, _, _ := unstructured.NestedStringMap(u.Object, "spec", "podSelector", "matchLabels")
			selectors = append(selectors, labels.SelectorFromSet(selected))
		case "Deployment":
			pods[u.GetName()], _, _ = unstructured.NestedStringMap(u.Object, "spec", "template", "metadata", "labels")
		}
	}

	if len(pods) != 2 {
		t.Fatalf("got the pods %v, want the manager and the notifier", pods)
	}
	for name, pod := range pods {
		if !slices.ContainsFunc(selectors, func(s labels.Selector) bool { return s.Matches(pod) }) {
			t.Errorf("%s has the labels %v; the policies select %v", name, pod, selectors)
		}
	}
}

func TestExtraVolumesReachOnlyTheirOwnPod(t *testing.T) {
	for template, prefix := range map[string]string{"deployment": "", "ui": "ui.", "notifier": "notifier."} {
		values := []string{
			"--values=testdata/values-all.yaml",
			"--set-json=" + prefix + `extraVolumes=[{"name": "scratch", "emptyDir": {}}]`,
			"--set-json=" + prefix + `extraVolumeMounts=[{"name": "scratch", "mountPath": "/tmp"}]`,
		}

		inChart := strings.Count(render(t, values...), "name: scratch")
		inPod := strings.Count(render(t, append(values, "--show-only=templates/"+template+".yaml")...), "name: scratch")
		if inChart != 2 || inPod != 2 {
			t.Errorf("the volume is named %d times in %s.yaml and %d times in all; want one volume and one mount", inPod, template, inChart)
		}
	}
}

func TestCommonLabelsReachObjectsAndPodsButNotSelectors(t *testing.T) {
	out := render(t, "--values=testdata/values-all.yaml", `--set=commonLabels.team=books,commonLabels.app\.kubernetes\.io/name=other`)
	for _, object := range decode(t, out) {
		labels := object.GetLabels()
		if labels["team"] != "books" || labels["app.kubernetes.io/name"] != "delegation-operator" {
			t.Errorf("%s %s has the labels %v", object.GetKind(), object.GetName(), labels)
		}
		if object.GetKind() != "Deployment" {
			continue
		}

		podLabels, _, _ := unstructured.NestedStringMap(object.Object, "spec", "template", "metadata", "labels")
		selector, _, _ := unstructured.NestedStringMap(object.Object, "spec", "selector", "matchLabels")
		if podLabels["team"] != "books" || selector["team"] != "" {
			t.Errorf("%s has the pod labels %v and the selector %v", object.GetName(), podLabels, selector)
		}
	}
}

// The ConfigMap policy recognizes a manager by the name of its ServiceAccount.
func TestRenamedServiceAccountKeepsItsPermissionsAndLimits(t *testing.T) {
	t.Parallel()
	p := start(t)
	p.helm("install", release, chart(t), "--create-namespace", "--set=serviceAccount.name=operator")

	account := p.Space(t).Kubectl("get", "deployment", deployment, "-n", harness.OperatorNamespace, "-o=jsonpath={..serviceAccountName}")
	if account != "operator" {
		t.Errorf("the manager runs as %q", account)
	}

	// Admission follows authorization, so a denial by the policy also shows that the account has its role.
	create := "kubectl create configmap settings --dry-run=server --as=system:serviceaccount:" + harness.OperatorNamespace + ":operator"
	harness.Eventually(t, harness.Patience, "the policy to deny the ConfigMap", func(context.Context) (bool, string) {
		out := runShell(t, t.TempDir(), create+" 2>&1 || true", "KUBECONFIG="+p.kubeconfig)
		return strings.Contains(out, "delegation-operator-configmaps"), out
	})
}

func TestProxyValuesBecomeFlagsAndAVolume(t *testing.T) {
	if strings.Contains(render(t), "--egress-proxy") {
		t.Error("the manager has a proxy flag by default")
	}
	out := render(t, "--set=egress.proxy.url=http://proxy:3128,egress.proxy.credentialsSecret=login", "--show-only=templates/deployment.yaml")
	for _, want := range []string{
		"--egress-proxy=http://proxy:3128", "--egress-proxy-exceptions=.svc,.cluster.local",
		"--egress-proxy-credentials-dir=/credentials/proxy\n", "mountPath: /credentials/proxy\n", `secretName: "login"`,
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the Deployment lacks %q:\n%s", want, out)
		}
	}
}

func TestBucketValuesReachTheManagerAndTheWebUI(t *testing.T) {
	if strings.Contains(render(t, "--set=ui.enabled=true"), "- --bucket") {
		t.Error("a bucket is configured by default")
	}
	const values = "--set=ui.enabled=true,ui.bucketCredentialsSecret=reader," +
		"bucket.name=results,bucket.endpoint=http://s3:8333,bucket.addressing=virtual,bucket.credentialsSecret=writer"
	for template, secret := range map[string]string{"deployment": "writer", "ui": "reader"} {
		out := render(t, values, "--show-only=templates/"+template+".yaml")
		for _, want := range []string{
			"- --bucket-name=results\n", "- --bucket-endpoint=http://s3:8333\n", "- --bucket-credentials-dir=/credentials/bucket\n",
			"- --bucket-addressing=virtual\n", "mountPath: /credentials/bucket\n", `secretName: "` + secret + `"`,
		} {
			if !strings.Contains(out, want) {
				t.Errorf("%s.yaml lacks %q:\n%s", template, want, out)
			}
		}
	}
}

func TestWebUIDoesNotGetTheManagersKeysForTheBucket(t *testing.T) {
	out := render(t, "--set=ui.enabled=true,bucket.name=results,bucket.credentialsSecret=writer", "--show-only=templates/ui.yaml")
	if strings.Contains(out, "writer") {
		t.Error(out)
	}
}

// A name that YAML would take for a number stays a name.
func TestPriorityClassNameIsQuoted(t *testing.T) {
	if out := render(t, "--set-string=priorityClassName=1000"); !strings.Contains(out, `priorityClassName: "1000"`) {
		t.Error("it is not")
	}
}

func TestSelectableFieldsAreOmittedBeforeKubernetes131(t *testing.T) {
	for version, want := range map[string]bool{"1.30.3": false, "1.31.0-gke.1": true} {
		if got := strings.Contains(render(t, "--kube-version", version), "selectableFields"); got != want {
			t.Errorf("selectableFields on %s: %t; want %t", version, got, want)
		}
	}
}

// value is a value of the chart.
type value struct{ path, comment string }

// valuesOf are the values below a node that have a comment, and those that have none and no values below them.
func valuesOf(t *testing.T, node *yaml.Node, path string) []value {
	t.Helper()
	var list []value
	for i := 0; i < len(node.Content); i += 2 {
		name, at := node.Content[i], node.Content[i+1]
		child := strings.TrimPrefix(path+"."+name.Value, ".")
		comment := strings.TrimSpace(strings.ReplaceAll(strings.ReplaceAll(name.HeadComment, "\n# ", " "), "# ", ""))
		if comment == "" && at.Kind == yaml.MappingNode && len(at.Content) > 0 {
			list = append(list, valuesOf(t, at, child)...)
			continue
		}
		list = append(list, value{path: child, comment: comment})
	}
	return list
}

// schema is the part of a JSON schema that says what there is.
type schema struct {
	Description string            `json:"description"`
	Properties  map[string]schema `json:"properties"`
}

// paths are the properties of a schema that have no properties of their own.
func (s schema) paths(path string) map[string]string {
	out := map[string]string{}
	for name, p := range s.Properties {
		child := strings.TrimPrefix(path+"."+name, ".")
		if p.Description == "" && len(p.Properties) > 0 {
			maps.Copy(out, p.paths(child))
			continue
		}
		out[child] = p.Description
	}
	return out
}

// Each value is in values.yaml with a comment, and in the schema with the same words.
func TestValuesAreDocumented(t *testing.T) {
	var document yaml.Node
	var s schema
	if err := yaml.Unmarshal(readChartFile(t, "values.yaml"), &document); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(readChartFile(t, "values.schema.json"), &s); err != nil {
		t.Fatal(err)
	}
	described := s.paths("")
	delete(described, "global")
	delete(described, "enabled") // a default would override the tags of a parent chart
	for _, v := range valuesOf(t, document.Content[0], "") {
		if v.comment == "" || v.comment != described[v.path] {
			t.Errorf("%s is %q in values.yaml and %q in the schema; want the same words", v.path, v.comment, described[v.path])
		}
		delete(described, v.path)
	}
	if len(described) > 0 {
		t.Errorf("in the schema and not in values.yaml: %q", slices.Sorted(maps.Keys(described)))
	}
}

// readChartFile reads a file whose name is relative to the chart.
func readChartFile(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(chart(t), name))
	if err != nil {
		t.Fatal(err)
	}
	return text
}
