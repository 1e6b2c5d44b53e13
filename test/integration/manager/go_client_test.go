// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestGoClientExample(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "go-client")
	build := exec.CommandContext(t.Context(), "go", "-C", harness.Root(t), "build", "-buildvcs=false", "-o", program, "./examples/go-client")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the example: %v\n%s", err, out)
	}

	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.StartManager()
	submit := func(t *testing.T, name, script, expected string) (string, error) {
		out, err := s.In(t).Command(program, name, harness.AgentName, name+" "+script, expected).CombinedOutput()
		return string(out), err
	}

	t.Run("prints the result on each run, and starts one task", func(t *testing.T) {
		const want = "result of ship-18\n"
		for range 2 {
			if got, err := submit(t, "ship-18", "", "result"); err != nil || got != want {
				t.Errorf("got %q and the error %v; want %q", got, err, want)
			}
		}

		if got := len(agent.Tasks("ship-18")); got != 1 {
			t.Errorf("the agent has %d tasks; want 1", got)
		}
	})

	for name, size := range map[string]int{"long": 10_000, "chunked": 2 << 20} {
		t.Run("prints all of a "+name+" result", func(t *testing.T) {
			got, err := submit(t, name, fmt.Sprint("size=", size), "result")

			if want := len("result of "+name+"\n") + size; err != nil || len(got) != want {
				t.Errorf("got %d bytes and the error %v; want %d bytes: %.200s", len(got), err, want, got)
			}
		})
	}

	t.Run("fails if the result lacks the expected text", func(t *testing.T) {
		got, err := submit(t, "unproven", "", "is shipped")

		if err == nil || !strings.Contains(got, "the reason ExpectationNotMet") {
			t.Errorf("got %q and the error %v; want a failure with its reason", got, err)
		}
	})

	t.Run("fails if the expected tool hasn't run", func(t *testing.T) {
		got, err := s.In(t).Command(program, "-expect-tool=ship", "claimed", harness.AgentName, "claimed").CombinedOutput()

		if err == nil || !strings.Contains(string(got), "no result of any tool was reported") {
			t.Errorf("got %q and the error %v; want a failure with its cause", got, err)
		}
	})

	t.Run("fails if the job has completed under another expectation", func(t *testing.T) {
		if got, err := submit(t, "unchecked", "", "result"); err != nil {
			t.Fatalf("got %q and the error %v; want a result", got, err)
		}

		got, err := submit(t, "unchecked", "", "is shipped")

		if err == nil || !strings.Contains(got, "has completed without this expectation") {
			t.Errorf("got %q and the error %v; want a failure with its cause", got, err)
		}
	})

	t.Run("reports why a job has failed", func(t *testing.T) {
		got, err := submit(t, "broken", "fail=1", "result")

		if err == nil || !strings.Contains(got, "the reason Failed") {
			t.Errorf("got %q and the error %v; want a failure with its reason", got, err)
		}
	})

	t.Run("watches only its job, and doesn't poll", func(t *testing.T) {
		var watches, otherReads atomic.Int32
		kubeconfig := observeRequests(t, s.In(t).Kubeconfig(), func(r *http.Request) {
			if r.Method != http.MethodGet || !strings.Contains(r.URL.Path, "/delegations") {
				return
			}

			if r.URL.Query().Get("fieldSelector") != "metadata.name=watched" {
				otherReads.Add(1)
			} else if r.URL.Query().Has("watch") {
				watches.Add(1)
			}
		})
		command := s.In(t).Command(program, "watched", harness.AgentName, "watched", "result")
		command.Env = append(command.Env, "KUBECONFIG="+kubeconfig)

		got, err := command.CombinedOutput()

		if err != nil {
			t.Fatalf("got %q and the error %v; want a result", got, err)
		}
		// If the API server can't stream the initial state, client-go lists the job and starts a second watch.
		if watches.Load() > 2 || otherReads.Load() > 0 {
			t.Errorf("got %d watches of the job and %d other reads; want at most 2 and 0", watches.Load(), otherReads.Load())
		}
	})

	t.Run("fails if the job is deleted", func(t *testing.T) {
		s := cluster.Space(t) // without a manager, which would cancel the job first
		var output strings.Builder
		command := s.Command(program, "deleted", harness.AgentName, "deleted", "result")
		command.Stderr = &output
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}

		s.Delete(s.Await("deleted", "to exist", func(*v1alpha1.Delegation) bool { return true }))

		if err := command.Wait(); err == nil || !strings.Contains(output.String(), "the job was deleted") {
			t.Errorf("got %q and the error %v; want a failure with its cause", &output, err)
		}
	})
}

// observeRequests points a kubeconfig at a proxy that reports each request, and returns the kubeconfig's path.
func observeRequests(t *testing.T, kubeconfig string, observe func(*http.Request)) string {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}

	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	must(err)
	target, err := url.Parse(config.Host)
	must(err)
	transport, err := rest.TransportFor(config)
	must(err)

	proxy := httptest.NewServer(&httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		observe(r.In)
		r.SetURL(target)
	}})
	t.Cleanup(proxy.Close)

	file, err := clientcmd.LoadFromFile(kubeconfig)
	must(err)
	file.Clusters[file.Contexts[file.CurrentContext].Cluster].Server = proxy.URL
	must(clientcmd.WriteToFile(*file, kubeconfig))
	return kubeconfig
}
