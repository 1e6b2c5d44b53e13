// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package bucket runs the manager, the plugin and the web UI against a real S3 server. Run it with make test-bucket.
package bucket

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

const (
	bucketName           = "results"
	accessKey, secretKey = "operator", "the-secret-key"
	mib                  = 1 << 20
)

var (
	weed    = flag.String("weed", "", "path of SeaweedFS; without it the tests are skipped")
	cluster *harness.Cluster
)

func TestMain(m *testing.M) {
	if flag.Parse(); *weed == "" {
		os.Exit(m.Run())
	}
	os.Exit(testenv.Run(m, func(config *rest.Config) { cluster = harness.NewCluster(config) }))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// s3Server is SeaweedFS with one bucket. It refuses requests without the keys.
type s3Server struct {
	*harness.Process
	t         *testing.T
	args      []string
	url, keys string
	client    *minio.Client
}

func startS3(t *testing.T) *s3Server {
	dir, address := t.TempDir(), harness.FreeAddress(t)
	s := &s3Server{t: t, url: "http://" + address, keys: t.TempDir()}
	for name, content := range map[string]string{
		"accesskey": accessKey, "secretkey": secretKey,
		"s3.json": fmt.Sprintf(`{"identities":[{"name":"operator",`+
			`"credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","List","Write"]}]}`,
			accessKey, secretKey),
	} {
		check(t, os.WriteFile(filepath.Join(s.keys, name), []byte(content), 0o600))
	}
	port := func(address string) string { _, port, _ := net.SplitHostPort(address); return port }
	s.args = []string{
		"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-volume.max=100",
		"-master.volumeSizeLimitMB=256", "-volume.minFreeSpace=100MiB", "-s3", "-s3.port=" + port(address), "-s3.port.iceberg=0",
		"-s3.config=" + filepath.Join(s.keys, "s3.json"),
	}
	for _, name := range []string{
		"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc",
		"s3.port.grpc",
	} {
		s.args = append(s.args, "-"+name+"="+port(harness.FreeAddress(t)))
	}
	var err error
	s.client, err = minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), MaxRetries: 1})
	check(t, err)
	s.start(t)
	return s
}

// start runs the server with the data that it had, and waits until it stores objects.
func (s *s3Server) start(t *testing.T) {
	s.Process = harness.StartProcess(s.t, *weed, s.args...)
	harness.Eventually(t, 3*time.Minute, "the S3 server stores objects", func(context.Context) (bool, string) {
		_ = s.client.MakeBucket(t.Context(), bucketName, minio.MakeBucketOptions{}) // it exists after a restart
		_, err := s.client.PutObject(t.Context(), bucketName, "ready", bytes.NewReader(make([]byte, 4096)), 4096, minio.PutObjectOptions{})
		return err == nil, fmt.Sprint(err)
	})
}

// flags configure the manager or the shared web UI to reach the bucket at an endpoint.
func (s *s3Server) flags(endpoint string) []string {
	return []string{"--bucket-name=" + bucketName, "--bucket-endpoint=" + endpoint, "--bucket-credentials-dir=" + s.keys}
}

// list returns the locations of the objects below a prefix.
func (s *s3Server) list(t *testing.T, prefix string) (locations []string) {
	for o := range s.client.ListObjects(t.Context(), bucketName, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		check(t, o.Err)
		locations = append(locations, "s3://"+bucketName+"/"+o.Key)
	}
	return locations
}

// logIn gives the plugin the user's credentials. It learns the endpoint from the cluster.
func logIn(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
}

// startRelay runs a relay in front of the server. It passes each upload to around, which may forward it.
func (s *s3Server) startRelay(t *testing.T, around func(forward func())) string {
	target, err := url.Parse(s.url)
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut {
			proxy.ServeHTTP(w, r)
			return
		}
		body, _ := io.ReadAll(r.Body) // the server refuses an incomplete one
		r.Body = io.NopCloser(bytes.NewReader(body))
		response := httptest.NewRecorder()
		response.Code = http.StatusBadGateway
		around(func() { proxy.ServeHTTP(response, r.WithContext(context.WithoutCancel(r.Context()))) })
		w.WriteHeader(response.Code)
	}))
	t.Cleanup(relay.Close)
	return relay.URL
}

type object = map[string]any

// lab is a namespace with a deduplicating agent. The first text of a job's message is its name, and the id of its task.
type lab struct {
	*harness.Space
	t *testing.T
	// tasks has a func() object with the status and the artifacts of each task, by id.
	tasks sync.Map
	// received has the last text of each message, by its first text.
	received sync.Map
}

func newLab(t *testing.T) *lab {
	l := &lab{Space: cluster.Space(t), t: t}
	endpoint := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		id, m := call.Params.ID, call.Params.Message
		if call.Method == "SendMessage" {
			if id = m.TaskID; id == "" {
				id = m.Parts[0].Text
			}
			l.received.Store(m.Parts[0].Text, m.Parts[len(m.Parts)-1].Text)
		}
		show, _ := l.tasks.Load(id)
		task := show.(func() object)()
		if task["role"] != nil {
			return harness.RPCResponse{Result: object{"message": task}}
		}
		task["id"], task["contextId"] = id, "context-"+id
		if call.Method == "SendMessage" {
			return harness.RPCResponse{Result: object{"task": task}}
		}
		return harness.RPCResponse{Result: task}
	})
	l.Create(l.RemoteAgent("").Endpoint(endpoint).Deduplicates().AttemptTimeout(5 * time.Second).Build())
	return l
}

// job begins a Delegation whose task is what show returns.
func (l *lab) job(name string, store v1alpha1.OutputStore, show func() object) *harness.DelegationBuilder {
	l.tasks.Store(name, show)
	return l.Delegation(name).With(func(spec *v1alpha1.DelegationSpec) {
		spec.Message.Parts, spec.Output.Store = []v1alpha1.Part{{Text: &name}}, store
	})
}

// follower returns a Delegation that takes the main result of another.
func (l *lab) follower(name, source string) *v1alpha1.Delegation {
	from := &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: source}}
	return l.job(name, v1alpha1.OutputConfigMap, completed("Done.")).Part(v1alpha1.Part{ValueFrom: from}).Build()
}

// startNotifier runs the notifier with all triggers. The function returns the requests that its webhook has received.
func (l *lab) startNotifier() (*harness.Process, func() string) {
	var mu sync.Mutex
	var bodies string
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the test waits for complete ones
		mu.Lock()
		defer mu.Unlock()
		bodies += string(body) + "\n"
	}))
	l.t.Cleanup(webhook.Close)
	l.Create(l.ConfigMap("notifier", nil))
	config := filepath.Join(l.t.TempDir(), "config.yaml")
	check(l.t, os.WriteFile(config, fmt.Appendf(nil, `{namespaces: [%s], state: {namespace: %[1]s, name: notifier},
  services: {webhook.all: {url: %q}}, subscriptions: [{recipients: [all]}]}`, l.Namespace, webhook.URL), 0o600))
	notifier := harness.StartProcess(l.t, testenv.Binary(l.t, "notifier"), "--config="+config, "--kubeconfig="+l.Kubeconfig())
	notifier.AwaitOutput("watching Delegations")
	return notifier, func() string {
		mu.Lock()
		defer mu.Unlock()
		return bodies
	}
}

// requireSaved saves the results with the plugin, and compares the files part-0.txt, part-1.txt and so on.
func (l *lab) requireSaved(name string, texts ...string) {
	l.t.Helper()
	dir := l.t.TempDir()
	if ran := l.Plugin("", "artifacts", name, "--save", dir); ran.Code != 0 {
		l.t.Fatalf("saving %s: %s", name, ran.Output)
	}
	for i, want := range texts {
		if got, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("part-%d.txt", i))); err != nil || string(got) != want {
			l.t.Errorf("part %d of %s has %d bytes, and isn't the agent's %d: %v", i, name, len(got), len(want), err)
		}
	}
}

func message(text string) object {
	return object{"messageId": "from-agent", "role": "ROLE_AGENT", "parts": []object{{"text": text}}}
}

// inState returns a task with a message, unless that is empty, and one artifact for each text.
func inState(state, says string, texts ...string) object {
	status, artifacts := object{"state": "TASK_STATE_" + state}, []object{}
	if says != "" {
		status["message"] = message(says)
	}
	for i, text := range texts {
		artifacts = append(artifacts, object{
			"artifactId": fmt.Sprint("a-", i),
			"name":       fmt.Sprint("part-", i),
			"parts":      []object{{"text": text}},
		})
	}
	return object{"status": status, "artifacts": artifacts}
}

func completed(texts ...string) func() object {
	return func() object { return inState("COMPLETED", "", texts...) }
}

// fill returns a text of a size that repeats a word.
func fill(word string, size int) string { return strings.Repeat(word+"-", size/len(word)+1)[:size] }
