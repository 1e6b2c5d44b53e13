// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/client-go/kubernetes"
)

// measure returns the wall time of a function, and the CPU time that it has caused in the clients and the servers.
func (b *clientBench) measure(do func()) cost {
	before := b.readChildrenCPU()
	began := time.Now()

	do()

	wall := toMillis(time.Since(began))
	cpu := toMillis(b.readChildrenCPU()-before) - b.idleCPU*wall

	const leastMillis = 0.01 // keeps the ratios finite if the servers were quieter than usual
	return cost{cpuMillis: max(cpu, leastMillis), wallMillis: wall}
}

// measureWithLists also counts the list requests.
func (b *clientBench) measureWithLists(do func()) cost {
	before := b.countLists()
	used := b.measure(do)
	used.lists = b.countLists() - before
	return used
}

// measureIdleCPU takes the median of several samples, because the servers may still be busy with the setup.
func (b *clientBench) measureIdleCPU() float64 {
	const sampleTime = 400 * time.Millisecond

	var shares []float64
	for range 5 {
		before := b.readChildrenCPU()
		time.Sleep(sampleTime)
		shares = append(shares, float64(b.readChildrenCPU()-before)/float64(sampleTime))
	}
	return quantile(shares, 0.5)
}

// processStat matches the id, the name and the parent's id in /proc/PID/stat.
var processStat = regexp.MustCompile(`^(\d+) \((.*)\) \S (\d+) `)

// readChildrenCPU returns the CPU time of the programs that the benchmark has started: etcd, the API server and the
// clients, whether they have ended or not. It leaves out a running manager.
func (l *lab) readChildrenCPU() time.Duration {
	var ended unix.Rusage
	l.must(unix.Getrusage(unix.RUSAGE_CHILDREN, &ended))
	total := time.Duration(ended.Utime.Nano() + ended.Stime.Nano())

	for _, pid := range l.listMeasuredChildren() {
		// This is the id that clock_getcpuclockid(3) returns. /proc has the same time, but only in ticks of 10 ms.
		clock := int32(^pid<<3 | 2)

		var used unix.Timespec
		l.must(unix.ClockGettime(clock, &used))
		total += time.Duration(used.Nano())
	}
	return total
}

// listMeasuredChildren reads /proc, because envtest doesn't reveal the ids of its processes.
func (l *lab) listMeasuredChildren() (pids []int) {
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	l.must(err)

	for _, file := range files {
		stat, _ := os.ReadFile(file) // the process may have ended
		fields := processStat.FindStringSubmatch(string(stat))
		isChild := fields != nil && fields[3] == fmt.Sprint(os.Getpid())
		if !isChild || fields[2] == "manager" {
			continue
		}

		pid, err := strconv.Atoi(fields[1])
		l.must(err)
		pids = append(pids, pid)
	}
	return pids
}

// listSeries matches the counters of list requests for our kinds and for namespaces.
var listSeries = regexp.MustCompile(
	`apiserver_request_total\{.*(group="a2a.delegation.dev"|resource="namespaces").*verb="LIST".*`)

// countLists returns how many such requests the API server has served since its start.
func (l *lab) countLists() float64 {
	api, err := kubernetes.NewForConfig(l.config)
	l.must(err)
	metrics, err := api.RESTClient().Get().AbsPath("metrics").DoRaw(l.ctx)
	l.must(err)

	series := listSeries.FindAllString(string(metrics), -1)
	return l.sumSeries(strings.Join(series, "\n"), "apiserver_request_total")
}
