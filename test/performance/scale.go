// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// containerMemoryLimit is what the manager derives from the chart's limit of 512 MiB when it runs in a container.
const containerMemoryLimit = "460MiB"

// measureScale measures the start of a manager that finds many finished Delegations and some unsent ones.
func (l *lab) measureScale() {
	l.startControlPlane(withoutFsync)
	archive := l.newTenant("bench-finished", fastAgent, instant)
	active := l.newTenant("bench-active", fastAgent, instant)
	l.startManager(testenv.Binary(l.t, "manager"))
	template := archive.createTemplate("bench-template", instant, v1alpha1.PhaseCompleted)
	l.stopManager()
	finished, unsent := makeNames("finished", l.scale(100_000)), makeNames("unsent", l.scale(1000))
	active.delegate(instant, created, unsent...)
	archive.clone(template, finished)
	active.startWatch()
	listed := l.timePlainList()

	l.t.Setenv("GOMEMLIMIT", containerMemoryLimit)
	l.startManager(testenv.Binary(l.t, "manager"))
	active.awaitEvent(completed, unsent)
	time.Sleep(l.scaleTime(5 * time.Second)) // work of low priority counts for the peak too
	used := l.readUsage()
	first, _ := active.getSpan(received)
	_, last := active.getSpan(completed)
	column := fmt.Sprintf("start with %d finished and %d unsent Delegations", len(finished), len(unsent))
	l.results.add("first message received after, s", column, first.Sub(l.manager.started).Seconds())
	l.results.add("the API server alone lists them in, s", column, listed.Seconds())
	l.results.add("all completed after, s", column, last.Sub(l.manager.started).Seconds())
	l.results.add("manager's CPU, s", column, used.cpuSeconds)
	l.results.add("peak memory, MiB", column, used.peakMiB)
	l.results.add("size in etcd, MiB", column, archive.measureStoredSize()*float64(len(finished))/1024)
}

// timePlainList returns how long the API server needs to send all Delegations from its cache, without compression.
func (l *lab) timePlainList() time.Duration {
	config := rest.CopyConfig(l.config)
	config.DisableCompression = true
	api, err := kubernetes.NewForConfig(config)
	l.must(err)
	began := time.Now()
	request := api.RESTClient().Get().AbsPath("apis", v1alpha1.GroupVersion.String(), "delegations")
	body, err := request.Param("resourceVersion", "0").Stream(l.ctx)
	l.must(err)
	defer func() { _ = body.Close() }()
	_, err = io.Copy(io.Discard, body)
	l.must(err)
	return time.Since(began)
}
