// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var cluster *harness.Cluster

// The test binary is also the notifier, which saves linking a second large program.
func TestMain(m *testing.M) {
	if os.Getenv("RUN_NOTIFIER") != "" {
		main()
		return
	}

	os.Exit(testenv.Run(m, func(c *rest.Config) { cluster = harness.NewCluster(c) }))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// startWithWebhook runs a notifier in a new namespace, with one webhook that accepts all notifications.
func startWithWebhook(t *testing.T) (*harness.Space, *inbox) {
	t.Helper()
	s := cluster.Space(t)
	webhook := startWebhook(t, nil)

	subscribe(t, s, webhook)
	startNotifier(t, s)
	return s, webhook
}

// subscribe installs a notifier that sends the questions, stalls and failures of the test's namespace to the webhooks.
func subscribe(t *testing.T, s *harness.Space, webhooks ...*inbox) {
	t.Helper()
	subscribeTo(t, s, "on-question, on-stalled, on-failure", webhooks...)
}

// subscribeTo is subscribe for other triggers. The recipients are named w0, w1 and so on.
func subscribeTo(t *testing.T, s *harness.Space, triggers string, webhooks ...*inbox) {
	t.Helper()
	var services, recipients string
	for i, webhook := range webhooks {
		services += fmt.Sprintf("webhook.w%d: {url: '%s/?sig=password'},", i, webhook.url)
		recipients += fmt.Sprintf("w%d,", i)
	}

	install(t, s, fmt.Sprintf(`namespaces: [%s]
notifier:
  enabled: true
  services: {%s}
  subscriptions: [{recipients: [%s], triggers: [%s]}]`, s.Namespace, services, recipients, triggers))
}

// install applies the notifier's part of the chart in the test's namespace.
func install(t *testing.T, s *harness.Space, values string, flags ...string) {
	t.Helper()
	args := []string{
		"template", "../../charts/delegation-operator",
		"--show-only=templates/notifier.yaml",
		"--namespace=" + s.Namespace,
		"--set=fullnameOverride=" + s.Namespace,
		"--values=" + writeFile(t, values),
	}
	helm := exec.Command("../../bin/tools/helm", append(args, flags...)...)
	helm.Stderr = t.Output()
	manifests, err := helm.Output()
	must(t, err)

	s.Kubectl("apply", "--server-side", "-f", writeFile(t, string(manifests)))
}

// startNotifier runs the installed Deployment as a process, with its arguments, volumes and rights.
func startNotifier(t *testing.T, s *harness.Space, env ...string) *harness.Process {
	t.Helper()
	var deployment appsv1.Deployment
	must(t, s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: s.Namespace + "-notifier"}, &deployment))
	pod := deployment.Spec.Template.Spec
	container := pod.Containers[0]
	root := mountVolumes(t, s, pod)

	account := "system:serviceaccount:" + s.Namespace + ":" + pod.ServiceAccountName
	awaitRights(t, s, account)
	awaitWatchCache(t, s)

	probeAddress := harness.FreeAddress(t)
	toLocal := strings.NewReplacer(
		"=/", "="+root+"/",
		fmt.Sprintf("=:%d", container.Ports[0].ContainerPort), "="+probeAddress,
	)
	args := slices.Concat(env, []string{"RUN_NOTIFIER=1", os.Args[0], "--kubeconfig=" + kubeconfigOf(t, s, account)})
	for _, arg := range container.Args {
		args = append(args, toLocal.Replace(arg))
	}
	process := harness.StartProcess(t, "env", args...)

	awaitLog(t, process, "watching Delegations")
	requireOK(t, "http://"+probeAddress+container.ReadinessProbe.HTTPGet.Path)
	return process
}

// mountVolumes writes the volumes of a pod below a temporary directory, and returns that directory.
func mountVolumes(t *testing.T, s *harness.Space, pod corev1.PodSpec) string {
	t.Helper()
	root := t.TempDir()
	for i, volume := range pod.Volumes {
		dir := filepath.Join(root, pod.Containers[0].VolumeMounts[i].MountPath)
		must(t, os.MkdirAll(dir, 0o700))

		for name, content := range readVolume(t, s, volume) {
			must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
		}
	}
	return root
}

// readVolume returns the files of a Secret or ConfigMap volume.
func readVolume(t *testing.T, s *harness.Space, volume corev1.Volume) map[string][]byte {
	t.Helper()
	if volume.Secret != nil {
		var secret corev1.Secret
		must(t, s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: volume.Secret.SecretName}, &secret))
		return secret.Data
	}

	var configMap corev1.ConfigMap
	must(t, s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: volume.ConfigMap.Name}, &configMap))
	files := map[string][]byte{}
	for name, content := range configMap.Data {
		files[name] = []byte(content)
	}
	return files
}

// kubeconfigOf returns the path of a kubeconfig that impersonates a user.
func kubeconfigOf(t *testing.T, s *harness.Space, user string) string {
	t.Helper()
	path := s.Kubeconfig()
	kubeconfig, err := clientcmd.LoadFromFile(path)
	must(t, err)

	for _, authInfo := range kubeconfig.AuthInfos {
		authInfo.Impersonate = user
	}
	must(t, clientcmd.WriteToFile(*kubeconfig, path))
	return path
}

func requireOK(t *testing.T, url string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must(t, err)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	must(t, response.Body.Close())

	if response.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s, want 200 OK", url, response.Status)
	}
}

// awaitRights waits for the chart's last Role and RoleBinding. The API server learns of each kind in order.
func awaitRights(t *testing.T, s *harness.Space, user string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the notifier's rights", func(ctx context.Context) (bool, string) {
		review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
			User: user,
			ResourceAttributes: &authorizationv1.ResourceAttributes{
				Verb:      "update",
				Resource:  "configmaps",
				Namespace: s.Namespace,
				Name:      s.Namespace + "-notifier-state",
			},
		}}
		err := s.Client.Create(ctx, review)
		return review.Status.Allowed, fmt.Sprint(err)
	})
}

// awaitWatchCache waits until the API server's cache is current. A first list that lacks a record repeats its notification.
func awaitWatchCache(t *testing.T, s *harness.Space) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the API server's cache", func(ctx context.Context) (bool, string) {
		stored, err := listVersions(ctx, s, "")
		if err != nil {
			return false, err.Error()
		}
		cached, err := listVersions(ctx, s, "0")
		if err != nil {
			return false, err.Error()
		}

		return slices.Equal(stored, cached), fmt.Sprintf("versions %v in etcd, %v in the cache", stored, cached)
	})
}

// listVersions lists the namespace's Delegations at a resource version, and returns their own versions, sorted.
func listVersions(ctx context.Context, s *harness.Space, resourceVersion string) ([]string, error) {
	list := &v1alpha1.DelegationList{}
	options := &client.ListOptions{Namespace: s.Namespace, Raw: &metav1.ListOptions{ResourceVersion: resourceVersion}}
	if err := s.Client.List(ctx, list, options); err != nil {
		return nil, err
	}

	var versions []string
	for _, d := range list.Items {
		versions = append(versions, d.ResourceVersion)
	}
	slices.Sort(versions)
	return versions, nil
}

func awaitLog(t *testing.T, p *harness.Process, text string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the log line "+text, func(context.Context) (bool, string) {
		if !p.Running() {
			t.Fatal("the notifier has exited")
		}
		return strings.Contains(p.Output(), text), "other lines"
	})
}
