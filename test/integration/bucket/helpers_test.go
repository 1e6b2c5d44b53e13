// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

const (
	mib = 1 << 20

	inBucket  = v1alpha1.OutputBucket
	inCluster = v1alpha1.OutputConfigMap
)

type object = map[string]any

// fixture is a namespace with a deduplicating agent. The first text of a job's message is its name, and the id of its task.
type fixture struct {
	*harness.Space
	t *testing.T
	// tasks has a func() object with the status and the artifacts of each task, by id.
	tasks sync.Map
	// received has the last text of each message, by its first text.
	received sync.Map
}

func newFixture(t *testing.T) *fixture {
	t.Helper()

	f := &fixture{Space: cluster.Space(t), t: t}
	endpoint := harness.StartRPCAgent(t, f.respond)
	f.Create(f.RemoteAgent("").Endpoint(endpoint).Deduplicates().AttemptTimeout(5 * time.Second).Build())

	return f
}

// respond plays the agent.
func (f *fixture) respond(call harness.RPCCall) harness.RPCResponse {
	id := call.Params.ID
	isSend := call.Method == harness.SendMessage
	if isSend {
		parts := call.Params.Message.Parts
		f.received.Store(parts[0].Text, parts[len(parts)-1].Text)

		id = call.Params.Message.TaskID
		if id == "" {
			id = parts[0].Text
		}
	}

	show, _ := f.tasks.Load(id)
	task := show.(func() object)()
	if isMessage := task["role"] != nil; isMessage {
		return harness.RPCResponse{Result: object{"message": task}}
	}

	task["id"] = id
	task["contextId"] = "context-" + id
	if isSend {
		return harness.RPCResponse{Result: object{"task": task}}
	}

	return harness.RPCResponse{Result: task}
}

// job begins a Delegation whose task is what show returns.
func (f *fixture) job(name string, store v1alpha1.OutputStore, show func() object) *harness.DelegationBuilder {
	f.tasks.Store(name, show)

	return f.Delegation(name).With(func(spec *v1alpha1.DelegationSpec) {
		spec.Message.Parts = []v1alpha1.Part{{Text: &name}}
		spec.Output.Store = store
	})
}

// follower returns a Delegation that takes the main result of another.
func (f *fixture) follower(name, source string) *v1alpha1.Delegation {
	from := &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: source}}
	return f.job(name, v1alpha1.OutputConfigMap, completed("Done.")).Part(v1alpha1.Part{ValueFrom: from}).Build()
}

// startNotifier runs the notifier with all triggers. The function returns the requests that its webhook has received.
func (f *fixture) startNotifier() (*harness.Process, func() string) {
	f.t.Helper()

	var mu sync.Mutex
	var bodies string
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the test waits for complete ones

		mu.Lock()
		defer mu.Unlock()
		bodies += string(body) + "\n"
	}))
	f.t.Cleanup(webhook.Close)

	f.Create(f.ConfigMap("notifier", nil))
	config := filepath.Join(f.t.TempDir(), "config.yaml")
	writeFile(f.t, config, fmt.Sprintf(`{namespaces: [%s], state: {namespace: %[1]s, name: notifier},
  services: {webhook.all: {url: %q}}, subscriptions: [{recipients: [all]}]}`, f.Namespace, webhook.URL))
	notifier := harness.StartProcess(f.t, testenv.Binary(f.t, "notifier"), "--config="+config, "--kubeconfig="+f.Kubeconfig())
	notifier.AwaitOutput("watching Delegations")

	return notifier, func() string {
		mu.Lock()
		defer mu.Unlock()
		return bodies
	}
}

// requireSaved saves the results with the plugin, and compares the files part-0.txt, part-1.txt and so on.
func (f *fixture) requireSaved(name string, texts ...string) {
	f.t.Helper()

	dir := f.t.TempDir()
	ran := f.Plugin("", "artifacts", name, "--save", dir)
	if ran.Code != 0 {
		f.t.Fatalf("saving %s: %s", name, ran.Output)
	}

	for i, want := range texts {
		got, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("part-%d.txt", i)))
		check(f.t, err)
		if string(got) != want {
			f.t.Errorf("part %d of %s has the %d bytes %.40q, want the %d bytes %.40q", i, name, len(got), got, len(want), want)
		}
	}
}

func message(text string) object {
	return object{"messageId": "from-agent", "role": "ROLE_AGENT", "parts": []object{{"text": text}}}
}

// inState returns a task with a message, unless that is empty, and one artifact for each text.
func inState(state, statusText string, texts ...string) object {
	status := object{"state": "TASK_STATE_" + state}
	if statusText != "" {
		status["message"] = message(statusText)
	}

	artifacts := []object{}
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
func fill(word string, size int) string {
	return strings.Repeat(word+"-", size/len(word)+1)[:size]
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	check(t, os.WriteFile(path, []byte(content), 0o600))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
