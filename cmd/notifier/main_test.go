// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/cert"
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

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// install applies the notifier's part of the chart in the test's namespace.
func install(t *testing.T, s *harness.Space, values string, flags ...string) {
	t.Helper()
	helm := exec.Command("../../bin/tools/helm", append([]string{
		"template", "../../charts/delegation-operator", "--show-only=templates/notifier.yaml", "--namespace=" + s.Namespace,
		"--set=fullnameOverride=" + s.Namespace, "--values=" + writeFile(t, values),
	}, flags...)...)
	helm.Stderr = t.Output()
	manifests, err := helm.Output()
	check(t, err)
	s.Kubectl("apply", "--server-side", "-f", writeFile(t, string(manifests)))
}

// startNotifier runs the installed Deployment as a process, with its arguments, volumes and rights.
func startNotifier(t *testing.T, s *harness.Space, env ...string) *harness.Process {
	t.Helper()
	get := func(name string, o client.Object) {
		check(t, s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: name}, o))
	}
	var deployment appsv1.Deployment
	get(s.Namespace+"-notifier", &deployment)
	pod, root := deployment.Spec.Template.Spec, t.TempDir()
	for i, volume := range pod.Volumes {
		var configMap corev1.ConfigMap
		var secret corev1.Secret
		if volume.Secret != nil {
			get(volume.Secret.SecretName, &secret)
		} else {
			get(volume.ConfigMap.Name, &configMap)
		}
		dir := filepath.Join(root, pod.Containers[0].VolumeMounts[i].MountPath)
		check(t, os.MkdirAll(dir, 0o700))
		for key, value := range configMap.Data {
			check(t, os.WriteFile(filepath.Join(dir, key), []byte(value), 0o600))
		}
		for key, value := range secret.Data {
			check(t, os.WriteFile(filepath.Join(dir, key), value, 0o600))
		}
	}

	account := "system:serviceaccount:" + s.Namespace + ":" + pod.ServiceAccountName
	awaitRights(t, s, account)
	awaitWatchCache(t, s)
	path := s.Kubeconfig()
	kubeconfig, err := clientcmd.LoadFromFile(path)
	check(t, err)
	for _, user := range kubeconfig.AuthInfos {
		user.Impersonate = account
	}
	check(t, clientcmd.WriteToFile(*kubeconfig, path))

	args := slices.Concat(env, []string{"RUN_NOTIFIER=1", os.Args[0], "--kubeconfig=" + path})
	container, probes := pod.Containers[0], harness.FreeAddress(t)
	toLocal := strings.NewReplacer("=/", "="+root+"/", fmt.Sprintf("=:%d", container.Ports[0].ContainerPort), "="+probes)
	for _, arg := range container.Args {
		args = append(args, toLocal.Replace(arg))
	}
	p := harness.StartProcess(t, "env", args...)
	awaitLog(t, p, "watching Delegations")

	readiness := container.ReadinessProbe.HTTPGet.Path
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+probes+readiness, nil)
	check(t, err)
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	check(t, resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", readiness, resp.Status)
	}

	return p
}

// awaitRights waits for the chart's last Role and RoleBinding. The API server learns of each kind in order.
func awaitRights(t *testing.T, s *harness.Space, user string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the notifier's rights", func(ctx context.Context) (bool, string) {
		review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
			User: user, ResourceAttributes: &authorizationv1.ResourceAttributes{
				Verb: "update", Resource: "configmaps", Namespace: s.Namespace, Name: s.Namespace + "-notifier-state",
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
		var versions [2][]string
		for i, from := range []string{"", "0"} {
			list := &v1alpha1.DelegationList{}
			err := s.Client.List(ctx, list, &client.ListOptions{
				Namespace: s.Namespace,
				Raw:       &metav1.ListOptions{ResourceVersion: from},
			})
			if err != nil {
				return false, err.Error()
			}
			for _, d := range list.Items {
				versions[i] = append(versions[i], d.ResourceVersion)
			}
			slices.Sort(versions[i])
		}
		return slices.Equal(versions[0], versions[1]), fmt.Sprint(versions)
	})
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

// inbox has what one receiver accepted.
type inbox struct {
	url      string
	mu       sync.Mutex
	messages []string
}

func (i *inbox) add(message string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.messages = append(i.messages, message)
}

// await returns all messages as soon as there are n.
func (i *inbox) await(t *testing.T, n int) []string {
	t.Helper()
	var messages []string
	harness.Eventually(t, harness.Patience, fmt.Sprint(n, " notifications"), func(context.Context) (bool, string) {
		i.mu.Lock()
		defer i.mu.Unlock()
		messages = slices.Clone(i.messages)
		return len(messages) >= n, fmt.Sprint(messages)
	})
	return messages
}

// require waits for exactly these messages, in any order.
func (i *inbox) require(t *testing.T, want ...string) {
	t.Helper()
	got := i.await(t, len(want))
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Fatalf("got the notifications %q, want %q", got, want)
	}
}

// startWebhook keeps each notification as NAME/EVENT. If respond isn't nil, it chooses the HTTP status.
func startWebhook(t *testing.T, respond func(r *http.Request, message string) int) *inbox {
	i := &inbox{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ ID, Name string }
		text, _ := io.ReadAll(r.Body)
		_ = json.Unmarshal(text, &body) // an invalid body shows as a wrong message
		message, status := body.Name+"/"+filepath.Base(body.ID), http.StatusOK
		if respond != nil {
			status = respond(r, message)
		}
		if status == http.StatusOK {
			i.add(message)
		}
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	i.url = server.URL
	return i
}

// startInternet serves HTTPS for the hosts behind a proxy, since PagerDuty's address can't be configured. It returns
// the environment that leads there.
func startInternet(t *testing.T, handler http.HandlerFunc, hosts ...string) []string {
	chain, key, err := cert.GenerateSelfSignedCertKey(hosts[0], nil, hosts)
	check(t, err)
	pair, err := tls.X509KeyPair(chain, key)
	check(t, err)
	server := httptest.NewUnstartedServer(handler)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	t.Cleanup(server.Close)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		from, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer func() { _ = from.Close() }()
		to, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			return
		}
		_, _ = io.WriteString(from, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(to, from); _ = to.Close() }()
		_, _ = io.Copy(from, to)
	}))
	t.Cleanup(proxy.Close)
	return []string{"HTTPS_PROXY=" + proxy.URL, "SSL_CERT_FILE=" + writeFile(t, string(chain))}
}

// startSMTP returns the port of a mail server.
func startSMTP(t *testing.T, i *inbox) int {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			smtp := textproto.NewConn(conn)
			_ = smtp.PrintfLine("220 ready")
			for line, err := smtp.ReadLine(); err == nil && line != "QUIT"; line, err = smtp.ReadLine() {
				if line == "DATA" {
					_ = smtp.PrintfLine("354 go on")
					mail, _ := smtp.ReadDotBytes()
					i.add(string(mail))
				}
				_ = smtp.PrintfLine("250 ok")
			}
			_ = smtp.PrintfLine("221 bye")
			_ = smtp.Close()
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}
