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

var (
	errKilled      = errors.New("the process was killed")
	errWebhookDown = apierrors.NewInternalError(errors.New("a webhook is down"))
)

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
type lifetime struct {
	terminated time.Time
	crashed    time.Time
}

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
	w.managers.Go(p.supervise)
	return p
}

// supervise runs the manager, and acts as the kubelet if it exits without a signal.
func (p *process) supervise() {
	defer p.end()

	err := p.run()
	if p.alive.Err() == nil {
		p.w.log(p.name, "exits with the error %v", err)
	}
	if p.running.Err() != nil {
		return
	}

	// Only a replica that has lost its Lease may end by itself.
	mayEnd := p.electsLeader && p.w.hasBeenDisturbed()
	p.w.expect(mayEnd, "%s has ended: %v", p.name, err)
	if mayEnd {
		p.w.startReplica()
	}
}

// run is the manager's main function.
func (p *process) run() error {
	markStarted := sync.OnceFunc(func() { close(p.started) })
	defer markStarted()

	options := &app.Options{}
	flags := flag.NewFlagSet("manager", flag.PanicOnError)
	options.Bind(flags)
	must(flags.Parse([]string{
		"--health-probe-bind-address=0",
		"--bucket-name=results",
		"--bucket-region=any",
		"--bucket-endpoint=http://" + bucketAddress,
		"--leader-election-namespace=" + platform,
		fmt.Sprint("--leader-elect=", p.electsLeader),
	}))

	env := app.Environment{Cluster: newRESTConfig(p), Network: p, AuditLog: &managerLog, PushOffer: offerPush}
	mgr, err := app.NewManager(options, env)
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
	return &rest.Config{
		Host:          "http://kubernetes",
		Transport:     transport,
		ContentConfig: rest.ContentConfig{ContentType: "application/json"},
	}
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
		p.w.disturbFor(0)
		p.kill()
	}
}

// countTowardsCrash counts a write or a message, and crashes the newest manager during it if that is due. A crash at a
// random time would nearly always hit an idle manager.
func (w *world) countTowardsCrash(d dice) {
	delay := d.between(time.Microsecond, 40*time.Millisecond)

	w.mu.Lock()
	defer w.mu.Unlock()

	w.faults.crashIn--
	if w.faults.crashIn == 0 {
		newest := w.processes[len(w.processes)-1]
		time.AfterFunc(delay, newest.crash)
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

	request := parseRequest(r)
	if request.key.resource == "" || request.key.resource == "events" {
		// The cache holds a mutex during discovery, so that must take no time. Events are exempt from faults.
		return p.w.api.serve(caller{name: p.name}, request, nil), nil
	}

	faults := p.w.readFaults()
	if err := sleepUntil(r.Context(), faults.apiPausedUntil); err != nil {
		return nil, err
	}

	dice := p.w.newDice(p.name, r.Method, r.URL.Path)
	lost := noLoss
	if isExposedToFaults(request) {
		p.w.countTowardsCrash(dice)
		lost = p.w.drawWriteLoss(request, faults, dice)
	}

	var response *http.Response
	time.Sleep(dice.between(time.Millisecond, 20*time.Millisecond))
	if lost != requestLost {
		response = p.callAPIServer(request, faults, dice)
	}
	time.Sleep(dice.between(time.Millisecond, 20*time.Millisecond))

	if lost != noLoss {
		p.w.log(p.name, "%s of %s: %s", r.Method, request.key, lost)
		return nil, errors.New("no response")
	}
	if p.alive.Err() != nil {
		return nil, errKilled
	}
	return response, nil
}

// sleepUntil returns immediately if a time has passed.
func sleepUntil(ctx context.Context, end time.Time) error {
	if !time.Now().Before(end) {
		return nil
	}

	select {
	case <-time.After(time.Until(end)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isExposedToFaults reports whether a request writes a namespaced object other than a Lease.
func isExposedToFaults(r apiRequest) bool {
	return r.Method != http.MethodGet && r.key.namespace != "" && r.key.resource != leases
}

// callAPIServer serves a request that has arrived, unless a fault makes the API server refuse it.
func (p *process) callAPIServer(r apiRequest, faults faults, d dice) *http.Response {
	createsConfigMap := r.Method == http.MethodPost && r.key.resource == configMaps
	if createsConfigMap && time.Now().Before(faults.storeDownUntil) {
		return r.refuse(errWebhookDown)
	}

	writesReceipt := isExposedToFaults(r) && r.key.resource == receipts
	if writesReceipt && faults.receiptError != nil {
		return r.refuse(faults.receiptError)
	}

	createsRun := r.Method == http.MethodPost && r.key.resource == delegations
	if createsRun && faults.runError != nil {
		return r.refuse(faults.runError)
	}

	drawLag := func() time.Duration {
		downtime := time.Until(p.w.readFaults().apiDownUntil)
		return max(downtime, d.between(faults.maxWatchLag/2, faults.maxWatchLag))
	}
	return p.w.api.serve(caller{name: p.name}, r, drawLag)
}

// drawWriteLoss returns what is lost of a write. It always draws, so that one fault doesn't shift the later numbers.
func (w *world) drawWriteLoss(r apiRequest, faults faults, d dice) loss {
	journalLoss := w.drawJournalLoss(r)
	randomLoss := faults.drawLoss(d, faults.apiPercent)

	if time.Now().Before(faults.apiDownUntil) {
		return requestLost
	}
	return cmp.Or(journalLoss, randomLoss)
}

// drawJournalLoss loses the response to a write of the journal, if a scenario has asked for that.
func (w *world) drawJournalLoss(r apiRequest) loss {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.faults.losesJournalResponses == 0 || !writesJournal(r) {
		return noLoss
	}

	w.faults.losesJournalResponses--
	w.faults.apiDownUntil = time.Now().Add(w.faults.downtimeAfterJournalLoss)
	return responseLost
}

func writesJournal(r apiRequest) bool {
	annotations := gjson.GetBytes(r.body, "metadata.annotations")
	return !r.isStatus && annotations.Get(gjson.Escape(v1alpha1.JournalAnnotation)).Exists()
}

// DialContext is the way to the agents.
func (p *process) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	for _, a := range p.w.listAgents() {
		if a.address == address {
			return p.connect(ctx, a.dialGateway, network, address)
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
	return processConn{Conn: conn, p: p}, nil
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
