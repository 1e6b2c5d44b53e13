// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Without this setting, math/rand ignores Seed.
//go:debug randseednop=0

package simulation

import (
	"flag"
	"fmt"
	"hash/fnv"
	globalrand "math/rand"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/metrics"
)

var (
	seedFlag  = flag.Uint64("seed", 1, "the first seed of the scenarios and of the random schedules")
	seedsFlag = flag.Uint64("seeds", 1, "with how many seeds TestScenarios plays each scenario")
	traceFlag = flag.Bool("trace", false, "print the trace of each schedule, also if it keeps all promises")
)

// TestMain replaces the global state that assumes one manager and one clock per process.
func TestMain(m *testing.M) {
	ctrl.SetLogger(managerLog.logger())
	klog.SetLogger(logr.Discard())
	metrics.Registry = discardingRegistry{metrics.Registry}

	// The second handler sleeps until a millisecond after the last error, which may be in the future of a new bubble.
	utilruntime.ErrorHandlers = utilruntime.ErrorHandlers[:1]
	// A controller would recover from a panic, and nobody would notice it.
	utilruntime.PanicHandlers = append(utilruntime.PanicHandlers, crashOnPanic)

	must(os.Setenv("AWS_ACCESS_KEY_ID", "key"))
	must(os.Setenv("AWS_SECRET_ACCESS_KEY", "secret"))

	// A second core, a garbage collection and a system call all reorder the goroutines, and a seed would not repeat.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(2 << 30)

	exitCode := m.Run()
	fmt.Print(strings.Join(failedSeeds, ""))
	os.Exit(exitCode)
}

// discardingRegistry lets each manager register its gauges.
type discardingRegistry struct{ metrics.RegistererGatherer }

func (discardingRegistry) Register(prometheus.Collector) error { return nil }

// seedLibraries lets the seed decide the random numbers that a manager gets from its libraries: the jitter of leader
// election and of informers, and UUIDs. Only the deprecated functions reach the generator that client-go uses.
func seedLibraries(seed uint64) {
	globalrand.Seed(int64(seed)) //nolint:staticcheck // See above.
	uuid.SetRand(seededEntropy{})
}

type seededEntropy struct{}

func (seededEntropy) Read(b []byte) (int, error) {
	return globalrand.Read(b) //nolint:staticcheck // See seedLibraries.
}

// must panics at a defect of the simulation itself. It serves the simulated servers and managers, which run in their own
// goroutines, where t.Fatal isn't allowed.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func mustGet[T any](value T, err error) T {
	must(err)
	return value
}

// The Kubernetes namespaces of a world. The manager's Lease and the shared agent are in platform. books and travel
// belong to two teams that use that agent. Most scenarios need only books.
const (
	platform = "platform"
	books    = "books"
	travel   = "travel"
)

var namespaces = []string{platform, books, travel}

// world is one schedule: managers, the API server, agents, a bucket and users.
type world struct {
	t     *testing.T
	seed  uint64
	start time.Time
	api   *apiServer
	// bucket is the connection to the S3 server.
	bucket dialFunc
	// users and managers count the goroutines that have to end before the bubble does.
	users    sync.WaitGroup
	managers sync.WaitGroup

	mu         sync.Mutex
	faults     faults
	agents     []*agent
	processes  []*process
	rolls      map[string]int
	trace      []string
	violations []violation
	wantBroken []promise
}

// faults says what goes wrong in a world, and for how long.
type faults struct {
	// apiPercent and agentPercent say how many requests in a hundred are lost, or lose their response, before lossyUntil.
	apiPercent   int
	agentPercent int
	lossyUntil   time.Time
	// losesJournalResponses is how many of the next journal writes lose their response.
	losesJournalResponses int
	// downtimeAfterJournalLoss is how long the API server is down after it has lost such a response.
	downtimeAfterJournalLoss time.Duration
	// Before apiDownUntil every write of a manager is lost, and its watches show nothing.
	apiDownUntil time.Time
	// crashIn is the number of writes and messages until the newest manager crashes; zero for never.
	crashIn int
	// maxWatchLag is how long a change may take to reach a manager's cache.
	maxWatchLag time.Duration
	// Before storeDownUntil the bucket can't be reached, and the API server refuses to create ConfigMaps.
	storeDownUntil time.Time
	// receiptError is the API server's response to each write of a receipt, if it isn't nil.
	receiptError error
	// runError is the API server's response when a manager creates a Delegation, if it isn't nil.
	runError error
	// From apiPausedSince to apiPausedUntil the API server responds to no request of a manager.
	apiPausedSince time.Time
	apiPausedUntil time.Time
	// calm is when the last fault ends. It is zero in a schedule without faults.
	calm time.Time
	// hasRivalManagers is true if managers run concurrently, without leader election.
	hasRivalManagers bool
}

// play runs a scenario in a bubble. Then the on-call user takes over until all work has ended, and the oracle checks
// the history.
func play(t *testing.T, seed uint64, scenario func(*world)) outcome {
	t.Helper()

	collectGarbageIfNeeded()
	loadKinds()
	seedLibraries(seed)

	w := &world{seed: seed, rolls: map[string]int{}, faults: faults{maxWatchLag: 20 * time.Millisecond}}
	synctest.Test(t, func(t *testing.T) {
		w.startCluster(t)

		scenario(w)
		w.users.Wait()
		w.beOnCall()

		w.compareWithOracle(brokenPromises(w.readHistory()))
		w.shutDown()
	})

	if *traceFlag {
		t.Logf("seed %d\n%s", seed, strings.Join(w.trace, "\n"))
	}
	return outcome{trace: w.trace, violations: w.violations}
}

// collectGarbageIfNeeded runs between schedules, because a collection during one would reorder its goroutines. The
// threshold grows with the live heap, or a long run would end up collecting before every schedule.
func collectGarbageIfNeeded() {
	samples := []runtimemetrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"}}
	runtimemetrics.Read(samples)

	allocated := samples[0].Value.Uint64()
	live := samples[1].Value.Uint64()
	if allocated > 2*live+128<<20 {
		runtime.GC()
	}
}

// startCluster starts the API server and the bucket, and creates the namespaces. t is that of the bubble.
func (w *world) startCluster(t *testing.T) {
	w.t = t
	w.start = time.Now()
	w.api = newAPIServer(w.seed, w.log)
	w.bucket = serveBucket(w)

	for _, namespace := range namespaces {
		w.create("namespaces", "", namespace, nil, nil)
	}
}

func (w *world) shutDown() {
	for _, p := range w.processes {
		p.kill()
	}
	w.managers.Wait()

	time.Sleep(5 * time.Minute) // time stops when the bubble's function returns, and some goroutines still sleep
}

// log adds a line to the trace.
func (w *world) log(actor, format string, args ...any) {
	line := fmt.Sprintf("%9.3fs  %-10s %s", time.Since(w.start).Seconds(), actor, fmt.Sprintf(format, args...))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trace = append(w.trace, line)
}

func (w *world) report(v violation) {
	w.log("oracle", "BROKEN %s", v)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violations = append(w.violations, v)
}

// expect reports a violation unless an expectation of a scenario holds.
func (w *world) expect(holds bool, format string, args ...any) {
	if !holds {
		w.report(violation{promise: promiseScenario, text: fmt.Sprintf(format, args...)})
	}
}

func (w *world) readFaults() faults {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.faults
}

func (w *world) changeFaults(change func(*faults)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.faults)
}

// disturbFor records a fault that lasts from now for a duration. The on-call user begins only after it.
func (w *world) disturbFor(duration time.Duration) {
	w.changeFaults(func(f *faults) {
		if end := time.Now().Add(duration); end.After(f.calm) {
			f.calm = end
		}
	})
}

func (w *world) hasBeenDisturbed() bool { return !w.readFaults().calm.IsZero() }

// stopStore makes the bucket and the ConfigMaps fail for a duration.
func (w *world) stopStore(duration time.Duration) {
	w.log("store", "fails for %s", duration.Round(time.Second))
	w.changeFaults(func(f *faults) { f.storeDownUntil = time.Now().Add(duration) })
}

// pauseAPIServer makes the requests of all managers hang for a duration, so that a leader can't renew its Lease.
func (w *world) pauseAPIServer(duration time.Duration) {
	w.log("apiserver", "pauses for %s", duration.Round(time.Second))
	w.disturbFor(duration)
	w.changeFaults(func(f *faults) {
		f.apiPausedSince = time.Now()
		f.apiPausedUntil = time.Now().Add(duration)
	})
}

// dice are the random numbers for one purpose.
type dice struct{ *rand.Rand }

// newDice returns dice that depend on the seed, on their purpose, and on how often that purpose has come up. With one
// generator for all purposes, two goroutines that run at the same instant would swap their numbers.
func (w *world) newDice(purpose ...any) dice {
	key := fmt.Sprintln(purpose...)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.rolls[key]++

	hash := fnv.New64a()
	_, _ = fmt.Fprint(hash, key, w.rolls[key])
	return dice{rand.New(rand.NewPCG(w.seed, hash.Sum64()))}
}

func (d dice) chance(percent int) bool { return d.IntN(100) < percent }

// between draws nanoseconds, so that two events hardly ever have the same instant.
func (d dice) between(least, most time.Duration) time.Duration {
	return least + time.Duration(d.Int64N(int64(most-least)))
}

func pick[T any](d dice, values ...T) T { return values[d.IntN(len(values))] }

// loss says which half of a round trip is lost.
type loss string

const (
	noLoss       loss = ""
	requestLost  loss = "the request is lost"
	responseLost loss = "the response is lost"
	callerHungUp loss = "the caller has hung up"
)

func (f faults) drawLoss(d dice, percent int) loss {
	if !d.chance(percent) || time.Now().After(f.lossyUntil) {
		return noLoss
	}
	return pick(d, requestLost, responseLost)
}
