// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// TestTwoAPIServers runs two API servers on one etcd, each with an active manager. It pauses the servers in turn, so
// that the managers act on stale data, and finally kills one.
func TestTwoAPIServers(t *testing.T) {
	t.Parallel()
	const (
		rounds       = 4
		jobsPerRound = 10
		lag          = 2 * time.Second
	)
	p := startPlane(t)
	s := harness.NewCluster(p.admin).Space(t)
	agent := harness.StartAgent(t, "--delay=500ms")
	relay := harness.StartRelay(t, agent.URL, nil, loseEveryNthResponse(t, 7))
	second, address := p.secondServer(t)
	s.StartManager()
	s.StartManagerAt("https://" + address)
	s.Create(remoteAgentFor(s, relay.URL, messageIDContract).Build())
	s.AwaitAgentReady(harness.AgentName)

	signalFirst := func(sig syscall.Signal) { signal(t, p.pid(t, "kube-apiserver"), sig) }
	jobs := &batch{space: s}
	for round := range rounds {
		jobs.create(jobsPerRound)

		signalServer := second.Signal
		if round%2 == 1 {
			signalServer = signalFirst
		}
		signalServer(syscall.SIGSTOP)
		time.Sleep(lag) // the server falls this far behind
		signalServer(syscall.SIGCONT)
	}
	second.Kill()

	results.add("two API servers, a manager at each/"+messageIDContract.name, jobs.verify(t, agent, messageIDContract))
}

// secondServer starts a copy of the API server on another port.
func (p *plane) secondServer(t *testing.T) (server *harness.Process, address string) {
	t.Helper()
	address = harness.FreeAddress(t)
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	address = "localhost:" + port // the name in the certificate

	args := p.commandLine(t, "kube-apiserver")
	for i, arg := range args {
		if strings.HasPrefix(arg, "--secure-port=") {
			args[i] = "--secure-port=" + port
		}
	}
	server = harness.StartProcess(t, filepath.Join(testenv.Assets(t), "kube-apiserver"), args[1:]...)

	config := rest.CopyConfig(p.admin)
	config.Host = "https://" + address
	discoveryClient, err := discovery.NewDiscoveryClientForConfig(config)
	if err != nil {
		t.Fatal(err)
	}

	harness.Eventually(t, harness.Patience, "the second API server to be ready", func(ctx context.Context) (bool, string) {
		answer, err := discoveryClient.RESTClient().Get().AbsPath("/readyz").DoRaw(ctx)
		return err == nil, fmt.Sprintf("%s %v", answer, err)
	})
	return server, address
}

func signal(t *testing.T, pid int, s syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		t.Error(os.NewSyscallError("kill", err))
	}
}
