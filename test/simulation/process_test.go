// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/tidwall/gjson"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/cmd/manager/app"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

// This file runs a manager, and is all that the manager can reach: the API server, the agents and the bucket.

const bucketAddress = "192.0.2.100:9000"

// gracePeriod is the terminationGracePeriodSeconds of the chart.
const gracePeriod = 325 * time.Second

var errKilled = errors.New("the process was killed")

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// process is one run of the manager.
type process struct {
	w            *world
	name         string
	electsLeader bool
	// alive is canceled by kill. A goroutine can't be killed, so the manager then shuts down, without any more I/O.
	alive context.Context
	end   context.CancelFunc
	// running is canceled by SIGTERM.
	running context.Context
	sigterm context.CancelFunc
	// started is closed when the manager has filled its caches, or has ended.
	started chan struct{}
	// lifetime is guarded by the world's mutex.
	lifetime lifetime
}

// lifetime is when a process got SIGTERM, and when it crashed. A time is zero if the event hasn't happened.
type lifetime struct{ terminated, crashed time.Time }

func (p *process) recordTime(event *time.Time) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	*event = time.Now()
}

func (w *world) readLifetimes() map[string]lifetime {
	w.mu.Lock()
	defer w.mu.Unlock()

	lifetimes := map[string]lifetime{}
	for _, p := range w.processes {
		lifetimes[p.name] = p.lifetime
	}
	return lifetimes
}

// startManager starts a manager with a bucket, and otherwise the default flags.
func (w *world) startManager() *process { return w.startProcess(false) }

// startReplica starts a manager with leader election. Renewing the Lease makes a schedule slower.
func (w *world) startReplica() *process { return w.startProcess(true) }

func (w *world) startProcess(electsLeader bool) *process {
	p := &process{w: w, electsLeader: electsLeader, started: make(chan struct{})}
	p.alive, p.end = context.WithCancel(context.Background())
	p.running, p.sigterm = context.WithCancel(p.alive)
	w.mu.Lock()
	w.processes = append(w.processes, p)
	p.name = fmt.Sprint("manager-", len(w.processes))
	w.mu.Unlock()

	w.log(p.name, "starts")
	w.managers.Go(func() {
		defer p.end()
		err := p.run()
		if p.alive.Err() == nil {
			w.log(p.name, "exits with the error %v", err)
		}
		if p.running.Err() != nil {
			return
		}

		// Only a replica that has lost its Lease may end by itself. The kubelet restarts it.
		mayEnd := electsLeader && !w.readFaults().calm.IsZero()
		w.expect(mayEnd, "%s has ended: %v", p.name, err)
		if mayEnd {
			w.startReplica()
		}
	})
	return p
}

// run is the manager's main function.
func (p *process) run() error {
	markStarted := sync.OnceFunc(func() { close(p.started) })
	defer markStarted()

	options, flags := &app.Options{}, flag.NewFlagSet("manager", flag.PanicOnError)
	options.Bind(flags)
	must(flags.Parse([]string{
		"--health-probe-bind-address=0",
		"--bucket-name=results",
		"--bucket-region=any",
		"--bucket-endpoint=http://" + bucketAddress,
		"--leader-election-namespace=" + platform,
		fmt.Sprint("--leader-elect=", p.electsLeader),
	}))
	mgr, err := app.NewManager(options, app.Environment{Cluster: newRESTConfig(p), Network: p, AuditLog: io.Discard})
	if err != nil {
		return err
	}

	must(mgr.Add(startHook(markStarted)))
	return mgr.Start(p.running)
}

// startHook is a runnable that a manager calls when its caches are filled, whether or not it leads.
type startHook func()

func (startHook) NeedLeaderElection() bool { return false }

func (hook startHook) Start(context.Context) error {
	hook()
	return nil
}

// terminate sends SIGTERM, and SIGKILL after the grace period. It doesn't wait for the process to end.
func (p *process) terminate() {
	<-p.started
	p.w.log(p.name, "gets SIGTERM")
	p.recordTime(&p.lifetime.terminated)
	p.sigterm()
	p.w.managers.Go(func() {
		select {
		case <-p.alive.Done():
		case <-time.After(gracePeriod):
			p.w.log(p.name, "gets SIGKILL")
			p.kill()
		}
	})
}

// restartManager replaces the newest manager, which drains while its successor runs. A replica is terminated when its
// successor is ready, as in a rolling update. Without leader election that would make them rivals.
func (w *world) restartManager() (successor *process) {
	w.mu.Lock()
	old := w.processes[len(w.processes)-1]
	w.mu.Unlock()

	if !old.electsLeader {
		old.terminate()
		return w.startManager()
	}

	successor = w.startReplica()
	<-successor.started
	old.terminate()
	return successor
}

func newRESTConfig(transport http.RoundTripper) *rest.Config {
	return &rest.Config{Host: "http://kubernetes", Transport: transport, ContentConfig: rest.ContentConfig{ContentType: "application/json"}}
}

// kill ends the process once it has started. Before that the manager only reads, and if its context ended,
// controller-runtime would wait for the caches in a busy loop, which stops the simulated clock.
func (p *process) kill() {
	<-p.started
	p.end()
}

// crash is kill -9. Requests that have left the process still arrive.
func (p *process) crash() {
	if p.alive.Err() == nil {
		p.w.log(p.name, "crashes")
		p.recordTime(&p.lifetime.crashed)
		p.kill()
	}
}

// countTowardsCrash counts a write or a message, and crashes the newest manager during it if that is due. A crash at a
// random time would nearly always hit an idle manager.
func (w *world) countTowardsCrash(d dice) {
	delay := d.between(time.Microsecond, 40*time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.faults.crashIn--; w.faults.crashIn == 0 {
		time.AfterFunc(delay, w.processes[len(w.processes)-1].crash)
	}
}

func crashOnPanic(_ context.Context, reason any) {
	fmt.Fprintf(os.Stderr, "the manager has panicked: %v\n%s", reason, debug.Stack())
	os.Exit(1)
}

// RoundTrip is the way to the API server.
func (p *process) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := cmp.Or(p.alive.Err(), r.Context().Err()); err != nil {
		return nil, err
	}
	w, request, faults := p.w, parseRequest(r), p.w.readFaults()
	if request.key.resource == "" || request.key.resource == "events" {
		// The cache holds a mutex during discovery, so that must take no time. Nobody reads Events.
		return w.api.serve(caller{name: p.name}, request, nil), nil
	}
	if time.Now().Before(faults.apiPausedUntil) {
		select {
		case <-time.After(time.Until(faults.apiPausedUntil)):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	dice, lost := w.newDice(p.name, r.Method, r.URL.Path), noLoss
	isWrite := r.Method != http.MethodGet && request.key.namespace != "" && request.key.resource != leases
	if isWrite {
		w.countTowardsCrash(dice)
		lost = cmp.Or(w.drawJournalLoss(request), faults.drawLoss(dice, faults.apiPercent))
	}
	if isWrite && time.Now().Before(faults.apiDownUntil) {
		lost = requestLost
	}
	time.Sleep(dice.between(time.Millisecond, 20*time.Millisecond))
	var response *http.Response
	switch {
	case lost == requestLost:
	case r.Method == http.MethodPost && request.key.resource == configMaps && time.Now().Before(faults.storeDownUntil):
		response = request.refuse(apierrors.NewInternalError(errors.New("a webhook is down")))
	case isWrite && request.key.resource == receipts && faults.receiptError != nil:
		response = request.refuse(faults.receiptError)
	default:
		drawLag := func() time.Duration {
			return max(time.Until(w.readFaults().apiDownUntil), dice.between(faults.maxWatchLag/2, faults.maxWatchLag))
		}
		response = w.api.serve(caller{name: p.name}, request, drawLag)
	}
	time.Sleep(dice.between(time.Millisecond, 20*time.Millisecond))
	if lost != noLoss {
		w.log(p.name, "%s of %s: %s", r.Method, request.key, lost)
		return nil, errors.New("no response")
	}
	if p.alive.Err() != nil {
		return nil, errKilled
	}
	return response, nil
}

// drawJournalLoss loses the response to a write of the journal, if a scenario has asked for that.
func (w *world) drawJournalLoss(r apiRequest) (lost loss) {
	w.changeFaults(func(f *faults) {
		if f.losesJournalResponses > 0 && !r.isStatus &&
			gjson.GetBytes(r.body, "metadata.annotations").Get(gjson.Escape(v1alpha1.JournalAnnotation)).Exists() {
			f.losesJournalResponses--
			f.apiDownUntil = time.Now().Add(f.downtimeAfterJournalLoss)
			lost = responseLost
		}
	})
	return lost
}

// DialContext is the way to the agents.
func (p *process) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	p.w.mu.Lock()
	agents := p.w.agents
	p.w.mu.Unlock()
	for _, a := range agents {
		if a.address == address {
			return p.connect(ctx, a.dial, network, address)
		}
	}
	return nil, errors.New("no agent has the address " + address)
}

// DialTrusted is the way to the bucket.
func (p *process) DialTrusted(ctx context.Context, network, address string) (net.Conn, error) {
	return p.connect(ctx, p.w.bucket, network, address)
}

// Check allows every address.
func (*process) Check(context.Context, *url.URL) error { return nil }

// connect returns a connection that ends with the process.
func (p *process) connect(ctx context.Context, dial dialFunc, network, address string) (net.Conn, error) {
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(p.alive, func() { _ = conn.Close() })
	return processConn{conn, p}, nil
}

// processConn writes nothing after a crash, also before it has been closed.
type processConn struct {
	net.Conn
	p *process
}

func (c processConn) Write(b []byte) (int, error) {
	if c.p.alive.Err() != nil {
		return 0, errKilled
	}
	return c.Conn.Write(b)
}

// serveBucket starts an S3 server that accepts every object, unless the store is down.
func serveBucket(w *world) dialFunc {
	return pipe.Serve(w.t, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		time.Sleep(w.newDice("bucket", r.URL.Path).between(time.Millisecond, 50*time.Millisecond))
		if time.Now().Before(w.readFaults().storeDownUntil) {
			panic(http.ErrAbortHandler)
		}
		w.log("store", "%s %.40s", r.Method, r.URL.Path)
		out.Header().Set("ETag", `"stored"`)
	}))
}
