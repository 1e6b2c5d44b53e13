// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestChartPassesHelmLint(t *testing.T) {
	tests := map[string][]string{
		"no values":                  nil,
		"two replicas":               {"-f", filepath.Join(chart(t), "values-ha.yaml")},
		"all values":                 {"-f", "testdata/values-all.yaml"},
		"values of an older release": {"-f", "testdata/values-previous.yaml"},
	}
	for name, args := range tests {
		t.Run(name, func(t *testing.T) {
			out, err := runHelm(t, append([]string{"lint", "--strict", chart(t)}, args...)...)
			if err != nil {
				t.Errorf("helm lint --strict %q: %v\n%s", args, err, out)
			}
		})
	}
}

func TestInvalidValueIsRefusedByName(t *testing.T) {
	tests := []struct {
		set  string
		want string
	}{
		{set: "replica=2", want: "replica"},
		{set: "replicas=two", want: "/replicas"},
		{set: "replicas=-1", want: "/replicas"},
		{set: "image.tag=a:b", want: "/image/tag"},
		{set: "image.digest=latest", want: "/image/digest"},
		{set: "image.pullPolicy=Sometimes", want: "/image/pullPolicy"},
		{set: "podDisruptionBudget.maxUnavailable=some", want: "/podDisruptionBudget/maxUnavailable"},
		{set: "podDisruptionBudget.maxUnavailable=0", want: "/podDisruptionBudget/maxUnavailable"},
		{set: "podDisruptionBudget.maxUnavailable=0%", want: "/podDisruptionBudget/maxUnavailable"},
		{set: "namespaces={Books}", want: "/namespaces/0"},
		{set: "credentials.secrets=Some", want: "/credentials/secrets"},
		{set: "egress.allow={http://agent}", want: "/egress/allow/0"},
		{set: "egress.proxy.url=proxy.example.com:3128", want: "/egress/proxy/url"},
		{set: "egress.proxy.url=http://user:password@proxy.example.com", want: "/egress/proxy/url"},
		{set: "egress.proxy.exceptions={http://agent}", want: "/egress/proxy/exceptions/0"},
		{set: "egress.proxy.credentialsSecret=proxy", want: "egress.proxy.url"},
		{set: "bucket.uploadHeaders.authorization=x", want: "authorization"},
		{set: "push.url=push.example.com", want: "/push/url"},
		{set: "push.enabled=true", want: "push.url"},
		{set: "push.url=https://push.example.com", want: "push.enabled"},
		{set: "metrics.enabled=yes", want: "/metrics/enabled"},
		{set: "metrics.secure=false", want: "secure"},
		{set: "serviceMonitor.enabled=true", want: "metrics.enabled"},
		{set: "serviceMonitor.interval=often", want: "/serviceMonitor/interval"},
		{set: "notifier.enabled=true", want: "notifier.subscriptions"},
		{set: "notifier.subscriptions[0].triggers={on-success}", want: "/notifier/subscriptions/0/triggers/0"},
		{set: "ui.image=registry.example.com/ui", want: "image"},
		{set: "commonLabels.team=1", want: "/commonLabels/team"},
		{set: "extraVolumeMounts[0].name=ca", want: "/extraVolumeMounts/0"},
		{set: "serviceAccount.name=Operator", want: "/serviceAccount/name"},
		{set: "serviceAccount.name=operator,sharedRoles.create=false", want: "serviceAccount.name"},
		{set: "crds.keep=1", want: "/crds/keep"},
		{set: "crds.install=false,crds.keep=false", want: "crds.keep"},
		{set: "extraArgs={event-qps}", want: "/extraArgs/0"},
		{set: "topologySpreadConstraints[0].maxSkew=1", want: "/topologySpreadConstraints/0"},
		{set: "leaderElection.enabled=false,replicas=2", want: "leaderElection.enabled"},
	}
	for _, tc := range tests {
		t.Run(tc.set, func(t *testing.T) {
			t.Parallel()

			out, err := runHelm(t, "template", release, chart(t), "--set", tc.set)

			if err == nil || !strings.Contains(out, tc.want) {
				t.Errorf("helm template: %v; want an error that names %s:\n%s", err, tc.want, out)
			}
		})
	}
}

func TestTheWebUIIsOffByDefaultAndHasNoServiceAccountToken(t *testing.T) {
	assert.Omits(t, "the output", render(t), "delegation-ui")

	out := render(t, "--set=ui.enabled=true,namespaces={books}", "--show-only=templates/ui.yaml")

	assert.Contains(t, "the output", out, "automountServiceAccountToken: false", "--namespaces=books")
	assert.Omits(t, "the output", out, "serviceAccount")
}

func TestPodSettingsReachEachDeployment(t *testing.T) {
	const (
		shared = "--set=podLabels.team=books,podAnnotations.mesh=off,priorityClassName=high,nodeSelector.pool=ops," +
			"image.repository=mirror/operator,image.tag=v2,image.pullPolicy=Always,podSecurityContext.fsGroup=2000"
		programs = "--set=ui.enabled=true,notifier.enabled=true,notifier.services.slack.token=t," +
			"notifier.subscriptions[0].recipients={slack:ops}"
		env = "--set=env[0].name=OF_deployment,ui.env[0].name=OF_ui,notifier.env[0].name=OF_notifier"
	)

	for _, template := range []string{"deployment", "ui", "notifier"} {
		t.Run(template, func(t *testing.T) {
			out := render(t, shared, programs, env, "--show-only=templates/"+template+".yaml")

			assert.Contains(t, "the output", out,
				"team: books",
				`mesh: "off"`,
				"priorityClassName: high",
				"pool: ops",
				"imagePullPolicy: Always",
				"image: mirror/operator:v2",
				"fsGroup: 2000",
				"runAsNonRoot: true",
				"name: OF_"+template,
			)
			// The manager's variables may hold keys.
			if got := strings.Count(out, "name: OF_"); got != 1 {
				t.Errorf("the pod has the variables of %d programs, want only its own:\n%s", got, out)
			}
		})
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

// No selector matches a node or the API server, so only a rule without destinations admits them on every cluster.
func TestManagerReachesDNSAndTheAPIServerAtAnyAddress(t *testing.T) {
	var policy networkingv1.NetworkPolicy
	manifest := render(t, "--show-only=templates/networkpolicy.yaml", "--set=networkPolicy.enabled=true")
	must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(decode(t, manifest)[0].Object, &policy))

	var open []string
	for _, rule := range policy.Spec.Egress {
		if len(rule.To) > 0 {
			continue
		}
		for _, port := range rule.Ports {
			open = append(open, port.Port.String()+"/"+string(*port.Protocol))
		}
	}

	assert.Equal(t, "the open ports", strings.Join(open, " "), "53/UDP 53/TCP 443/TCP 6443/TCP 8443/TCP 16443/TCP")
}

func TestExtraVolumesReachOnlyTheirOwnPod(t *testing.T) {
	for template, prefix := range map[string]string{"deployment": "", "ui": "ui.", "notifier": "notifier."} {
		t.Run(template, func(t *testing.T) {
			values := []string{
				"--values=testdata/values-all.yaml",
				"--set-json=" + prefix + `extraVolumes=[{"name": "scratch", "emptyDir": {}}]`,
				"--set-json=" + prefix + `extraVolumeMounts=[{"name": "scratch", "mountPath": "/tmp"}]`,
			}

			inChart := strings.Count(render(t, values...), "name: scratch")
			inPod := strings.Count(render(t, append(values, "--show-only=templates/"+template+".yaml")...), "name: scratch")

			if inChart != 2 || inPod != 2 {
				t.Errorf("the volume is named %d times in the pod and %d times in all; want one volume and one mount", inPod, inChart)
			}
		})
	}
}

func TestCommonLabelsReachObjectsAndPodsButNotSelectors(t *testing.T) {
	out := render(t, "--values=testdata/values-all.yaml", `--set=commonLabels.team=books,commonLabels.app\.kubernetes\.io/name=other`)

	for _, object := range decode(t, out) {
		name := object.GetKind() + " " + object.GetName()
		if got := object.GetLabels()["team"]; got != "books" {
			t.Errorf("%s has the team label %q, want books", name, got)
		}
		if got := object.GetLabels()["app.kubernetes.io/name"]; got != "delegation-operator" {
			t.Errorf("%s has the name label %q, want the chart's own", name, got)
		}
		if object.GetKind() != "Deployment" {
			continue
		}

		podLabels, _, _ := unstructured.NestedStringMap(object.Object, "spec", "template", "metadata", "labels")
		if podLabels["team"] != "books" {
			t.Errorf("%s has the pod labels %v, want team=books among them", name, podLabels)
		}

		selector, _, _ := unstructured.NestedStringMap(object.Object, "spec", "selector", "matchLabels")
		if selector["team"] != "" {
			t.Errorf("%s has the selector %v, want no team in it", name, selector)
		}
	}
}

// The ConfigMap policy recognizes a manager by the name of its ServiceAccount.
func TestRenamedServiceAccountKeepsItsPermissionsAndLimits(t *testing.T) {
	t.Parallel()
	cluster := startControlPlane(t)
	cluster.helm("install", release, chart(t), "--create-namespace", "--set=serviceAccount.name=operator")

	account := cluster.Space(t).Kubectl("get", "deployment", deployment, "-n", harness.OperatorNamespace, "-o=jsonpath={..serviceAccountName}")
	if account != "operator" {
		t.Errorf("the manager runs as %q, want operator", account)
	}

	// Admission follows authorization, so a denial by the policy also shows that the account has its role.
	create := "kubectl create configmap settings --dry-run=server --as=system:serviceaccount:" + harness.OperatorNamespace + ":operator"
	harness.Eventually(t, harness.Patience, "the policy to deny the ConfigMap", func(context.Context) (bool, string) {
		out := runShell(t, t.TempDir(), create+" 2>&1 || true", "KUBECONFIG="+cluster.kubeconfig)
		return strings.Contains(out, "delegation-operator-configmaps"), out
	})
}

func TestProxyValuesBecomeFlagsAndAVolume(t *testing.T) {
	assert.Omits(t, "the output", render(t), "--egress-proxy")

	out := render(t, "--set=egress.proxy.url=http://proxy:3128,egress.proxy.credentialsSecret=login", "--show-only=templates/deployment.yaml")

	assert.Contains(t, "the output", out,
		"--egress-proxy=http://proxy:3128",
		"--egress-proxy-exceptions=.svc,.cluster.local",
		"--egress-proxy-credentials-dir=/credentials/proxy\n",
		"mountPath: /credentials/proxy\n",
		`secretName: "login"`,
	)
}

func TestBucketValuesReachTheManagerAndTheWebUI(t *testing.T) {
	assert.Omits(t, "the output", render(t, "--set=ui.enabled=true"), "- --bucket")

	const values = "--set=ui.enabled=true,ui.bucketCredentialsSecret=reader," +
		"bucket.name=results,bucket.endpoint=http://s3:8333,bucket.addressing=virtual,bucket.credentialsSecret=writer"
	for template, secret := range map[string]string{"deployment": "writer", "ui": "reader"} {
		t.Run(template, func(t *testing.T) {
			out := render(t, values, "--show-only=templates/"+template+".yaml")

			assert.Contains(t, "the output", out,
				"- --bucket-name=results\n",
				"- --bucket-endpoint=http://s3:8333\n",
				"- --bucket-credentials-dir=/credentials/bucket\n",
				"- --bucket-addressing=virtual\n",
				"mountPath: /credentials/bucket\n",
				`secretName: "`+secret+`"`,
			)
		})
	}
}

func TestWebUIDoesNotGetTheManagersKeysForTheBucket(t *testing.T) {
	out := render(t, "--set=ui.enabled=true,bucket.name=results,bucket.credentialsSecret=writer", "--show-only=templates/ui.yaml")

	assert.Omits(t, "the output", out, "writer")
}

// Without quotes, YAML would take this name for a number.
func TestPriorityClassNameIsQuoted(t *testing.T) {
	out := render(t, "--set-string=priorityClassName=1000")

	assert.Contains(t, "the output", out, `priorityClassName: "1000"`)
}

func TestSelectableFieldsAreOmittedBeforeKubernetes131(t *testing.T) {
	assert.Omits(t, "the output", render(t, "--kube-version", "1.30.3"), "selectableFields")
	assert.Contains(t, "the output", render(t, "--kube-version", "1.31.0-gke.1"), "selectableFields")
}

func TestManagerReachesEKSPodIdentityOnlyForABucketWithoutASecret(t *testing.T) {
	for values, want := range map[string]bool{
		"bucket.name=":        false,
		"bucket.name=results": true,
		"bucket.name=results,bucket.credentialsSecret=keys": false,
	} {
		manifest := render(t, "--show-only=templates/networkpolicy.yaml", "--set=networkPolicy.enabled=true,"+values)

		assert.Same(t, "a rule with "+values, strings.Contains(manifest, "169.254.170.23/32"), want)
	}
}
