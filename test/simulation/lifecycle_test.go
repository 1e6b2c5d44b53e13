// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func withDeliveryDeadline(deadline time.Duration) option {
	return func(s *v1alpha1.DelegationSpec) { s.DeliveryDeadline.Duration = deadline }
}

func notAfter(delay time.Duration) option {
	return func(s *v1alpha1.DelegationSpec) { s.NotAfter = &metav1.Time{Time: time.Now().Add(delay)} }
}

func orphaning(s *v1alpha1.DelegationSpec) { s.DeletionPolicy = v1alpha1.DeletionOrphan }

func resendingIfUnknown(s *v1alpha1.DelegationSpec) { s.OnUnknown = v1alpha1.UnknownResend }

func (a *agent) listTasksOf(name string) []*task {
	return a.listTasks(func(t *task) bool { return t.Name == name })
}

func (a *agent) listArrivals() []arrival {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.arrivals)
}

const (
	working   = v1alpha1.TaskStateWorking
	completed = v1alpha1.TaskStateCompleted
	failed    = v1alpha1.TaskStateFailed
	canceled  = v1alpha1.TaskStateCanceled
)

// expectTasks expects the ledger to have one task of a job for each state, in that order.
func (a *agent) expectTasks(name string, want ...v1alpha1.TaskState) {
	var got []v1alpha1.TaskState
	for _, t := range a.listTasksOf(name) {
		got = append(got, t.stepAt(time.Now()).state)
	}
	a.w.expect(slices.Equal(got, want), "the tasks of %s are %v; want %v", name, got, want)
}

func (a *agent) expectArrivals(want int) {
	got := len(a.listArrivals())
	a.w.expect(got == want, "%d messages have reached %s; want %d", got, a.key.name, want)
}

// expectMessage expects the condition Ready of a Delegation to contain a text.
func (w *world) expectMessage(namespace, name, text string) {
	ready := meta.FindStatusCondition(w.get(namespace, name).Status.Conditions, v1alpha1.ConditionReady)
	w.expect(ready != nil && strings.Contains(ready.Message, text), "%s doesn't say %q: %v", name, text, ready)
}

// expectSuggestion expects describe to suggest a command for a Delegation.
func (w *world) expectSuggestion(namespace, name, want string) {
	got := w.suggestedStep(w.get(namespace, name)).Command
	w.expect(got == want, "describe suggests %q for %s; want %q", got, name, want)
}

// followAdvice runs the command that a Delegation suggests, as the on-call user would.
func (w *world) followAdvice(namespace, name string) {
	d := w.get(namespace, name)
	command := w.chooseCommand(d, false)
	if w.expect(command != "", "%s is %s, and suggests no command", name, describe(d)); command != "" {
		w.run("%s", command)
	}
}

// mustAwaitDeletion waits for the reason of a Delegation that doesn't exist, which is empty.
func (w *world) mustAwaitDeletion(namespace, name string) { w.mustAwait(namespace, name, "") }

// lifecycleScenarios follow jobs from their creation to their deletion.
var lifecycleScenarios = map[string]func(*world){
	// The parts of the manager work together.
	"lookup finds the task after a lost response": func(w *world) {
		a := w.setUp(traits{})
		a.changeGateway(func(g *gateway) { g.losesResponses = 1 })
		a.submit(books, script{Name: "pay", Work: 5 * time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"next manager finds the task after a crash during the send": func(w *world) {
		first, a := w.startManager(), w.startAgent(platform, "shared", traits{hasSessions: true}).register()
		a.submit(books, script{Name: "pay", Work: 5 * time.Second})
		for len(a.listStarted()) == 0 {
			time.Sleep(500 * time.Microsecond) // the response takes longer
		}
		first.crash()
		w.startManager()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"user adopts the task of an Unknown message": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.changeGateway(func(g *gateway) { g.losesResponses = 1 })
		w.disturbFor(time.Minute)
		a.submit(books, script{Name: "pay", Work: 5 * time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
	},
	"job is sent when its RemoteAgent is created": func(w *world) {
		w.startManager()
		a := w.startAgent(platform, "shared", traits{})
		a.submit(platform, script{Name: "pay", Work: time.Second})
		w.mustAwait(platform, "pay", v1alpha1.ReasonObjectNotFound)
		a.register()
	},
	"conversation, retry and refinement stay in one session": func(w *world) {
		a := w.setUp(traits{hasSessions: true})
		a.submit(books, script{Name: "draft", Work: time.Second, Questions: 2, Failures: 1}, withRetries(1))
		a.submit(books, script{Name: "final", Work: time.Second}, refining("draft"))
	},
	"namespaces are served round-robin at a limit": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submitBatch(books, 5, script{Name: "many", Work: 20 * time.Second})
		a.submit(travel, script{Name: "one", Work: time.Second})
		w.mustAwait(travel, "one", v1alpha1.ReasonCompleted)
		w.expect(len(a.listStarted()) <= 4, "the tasks began in the order %v", a.listStarted())
	},
	"TTLs wait for the job that takes the result": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "audit", Work: time.Second}, withResultOf("books"), withResultsTimeToLive(5), suspended)
		a.submit(books, script{Name: "books", Work: time.Second, HasLargeResult: true}, withTTL(5))
		time.Sleep(time.Minute)
		w.setSuspend("delegation", books, "audit", false)
		w.mustAwait(books, "audit", v1alpha1.ReasonCompleted)
	},
	"results are stored when the store is back": func(w *world) {
		a := w.setUp(traits{})
		w.stopStore(3 * time.Minute)
		a.submit(books, script{Name: "large", Work: time.Second, HasLargeResult: true})
		a.submit(books, script{Name: "secret", Work: time.Second}, inBucket)
		w.mustAwait(books, "large", v1alpha1.ReasonResultsNotStored)
		w.mustAwait(books, "secret", v1alpha1.ReasonResultsNotStored)
	},

	// Delivery.
	"missing RemoteAgent stalls a job only after a minute": func(w *world) {
		w.startManager()
		w.startAgent(platform, "shared", traits{}).submit(platform, script{Name: "pay"})
		time.Sleep(55 * time.Second)
		w.mustAwait(platform, "pay", v1alpha1.ReasonWaitingForObjects)
		time.Sleep(10 * time.Second)
		d := w.get(platform, "pay")
		w.expect(meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled), "after a minute the job is %s", describe(d))
		w.run("kubectl delete delegation -n platform pay")
		w.mustAwaitDeletion(platform, "pay")
	},
	"replays back off after server errors": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		a.stopGateway(http.StatusInternalServerError, 12*time.Second, true)
		a.submit(books, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		sent := a.listArrivals()
		w.expect(len(sent) >= 4, "the message was sent only %d times", len(sent))
		for i := 1; i < len(sent); i++ { // 1, 2 and 4 seconds, less 20% jitter
			pause := sent[i].at.Sub(sent[i-1].at)
			w.expect(pause >= 400*time.Millisecond<<i, "pause %d takes only %s", i, pause)
		}
	},
	"two managers send each message once": func(w *world) {
		w.changeFaults(func(f *faults) { f.hasRivalManagers = true })
		w.startManager()
		w.startManager()
		a := w.startAgent(platform, "shared", traits{})
		a.submitBatch(platform, 10, script{Name: "pay", Work: time.Second})
		a.register() // wakes both managers at the same time
		time.Sleep(time.Minute)
		a.expectArrivals(10)
	},

	// Recovery.
	"Unknown message isn't sent again after changes and a restart, and can be abandoned": func(w *world) {
		first, a := w.startManager(), w.startAgent(platform, "shared", traits{lookup: v1alpha1.LookupNone}).register()
		a.changeGateway(func(g *gateway) { g.losesResponses = 1 })
		w.disturbFor(10 * time.Minute)
		a.submit(books, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		w.run(`kubectl patch delegation -n books pay -p '{"metadata":{"annotations":{"touched":"true"}}}'`)
		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"delivery":{"maxInFlight":7}}}'`)
		time.Sleep(time.Minute)
		first.crash()
		w.startManager()
		time.Sleep(5 * time.Minute)
		w.run("kubectl delegation resolve -n books pay --abandon")
		w.mustAwait(books, "pay", v1alpha1.ReasonAbandoned)
		w.expectSuggestion(books, "pay", "kubectl delegation retry -n books pay --force")
		w.run("kubectl delete delegation -n books pay")
		w.mustAwaitDeletion(books, "pay")
		a.expectArrivals(1)
	},
	"only onUnknown Resend sends a message again that the lookup doesn't find": func(w *world) {
		a := w.setUp(traits{})
		a.stopGateway(http.StatusInternalServerError, 10*time.Second, true)
		w.disturbFor(5 * time.Minute)
		a.submit(books, script{Name: "eager", Work: time.Second}, resendingIfUnknown)
		a.submit(books, script{Name: "careful", Work: time.Second})
		w.mustAwait(books, "eager", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "careful", v1alpha1.ReasonOutcomeUnknown)
		w.expectMessage(books, "careful", "tasks that the agent lists has the message")
		a.expectTasks("careful")
	},
	"deduplication that is declared after an attempt permits no replay": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.changeGateway(func(g *gateway) { g.losesResponses = 1 })
		w.disturbFor(5 * time.Minute)
		a.submit(books, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonRecovering)
		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"contract":{"deduplication":{"mode":"MessageID"}}}}'`)
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		time.Sleep(time.Minute)
		a.expectArrivals(1)
	},

	// Cancellation and deletion.
	"cancel, deletion and deadline cancel the task, and Orphan leaves it": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "overdue", Work: time.Hour}, withActiveDeadline(5))
		a.submit(books, script{Name: "orphan", Work: time.Hour}, orphaning)
		a.submitBatch(books, 2, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "overdue", v1alpha1.ReasonDeadlineExceeded)
		w.run("kubectl delegation cancel -n books pay-00")
		w.run("kubectl delete delegation -n books pay-01")
		w.run("kubectl delete delegation -n books orphan")
		w.mustAwait(books, "pay-00", v1alpha1.ReasonCanceled)
		w.mustAwaitDeletion(books, "pay-01")
		w.mustAwaitDeletion(books, "orphan")
		for name, state := range map[string]v1alpha1.TaskState{"overdue": canceled, "pay-00": canceled, "pay-01": canceled, "orphan": working} {
			a.expectTasks(name, state)
		}
	},
	"suspended job is sent when it is resumed, unless it is canceled": func(w *world) {
		a := w.setUp(traits{})
		a.submitBatch(books, 2, script{Name: "pay", Work: time.Second}, suspended)
		w.mustAwait(books, "pay-01", v1alpha1.ReasonSuspended)
		w.run(`kubectl patch delegation -n books pay-00 -p '{"spec":{"cancel":true,"suspend":false}}'`)
		w.mustAwait(books, "pay-00", v1alpha1.ReasonCanceled)
		a.expectArrivals(0)
		w.followAdvice(books, "pay-01")
		w.mustAwait(books, "pay-01", v1alpha1.ReasonCompleted)
	},

	// Deadlines and TTLs.
	"no message is sent after its deliveryDeadline or notAfter": func(w *world) {
		a := w.setUp(traits{})
		a.stopGateway(http.StatusTooManyRequests, time.Minute, true)
		a.submit(books, script{Name: "late"}, withDeliveryDeadline(20*time.Second))
		a.submit(books, script{Name: "old"}, withMessageID("old"), notAfter(-time.Hour))
		w.mustAwait(books, "late", v1alpha1.ReasonUndelivered)
		w.mustAwait(books, "old", v1alpha1.ReasonEarlierDeliveryUnknown)
		w.expectSuggestion(books, "old", "kubectl delegation retry -n books old --force")
		time.Sleep(5 * time.Minute)
		a.expectTasks("late")
		a.expectTasks("old")
	},
	"deadline that passes without a manager ends only a task that still works": func(w *world) {
		first, a := w.startManager(), w.startAgent(platform, "shared", traits{}).register()
		a.submit(books, script{Name: "quick", Work: 30 * time.Second}, withActiveDeadline(60))
		a.submit(books, script{Name: "runaway", Work: time.Hour}, withActiveDeadline(60))
		time.Sleep(10 * time.Second)
		first.crash()
		w.disturbFor(5 * time.Minute)
		time.Sleep(5 * time.Minute)
		w.startManager()
		w.mustAwait(books, "quick", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "runaway", v1alpha1.ReasonDeadlineExceeded)
		a.expectTasks("runaway", canceled)
	},
	"TTL of a source waits until its result is delivered": func(w *world) {
		a, busy := w.setUp(traits{}), w.startAgent(travel, "busy", traits{}).register()
		busy.stopGateway(http.StatusTooManyRequests, time.Minute, true)
		busy.submit(books, script{Name: "sink", Work: time.Second}, withResultOf("source"))
		a.submit(books, script{Name: "source", Work: time.Second, HasLargeResult: true}, withTTL(0))
		w.mustAwait(books, "sink", v1alpha1.ReasonAgentBusy)
		w.mustAwait(books, "sink", v1alpha1.ReasonCompleted)
		w.mustAwaitDeletion(books, "source")
	},

	// Retries.
	"raising the limit doesn't restart a failed job": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Second, Failures: 2}, withRetries(1))
		w.mustAwait(books, "pay", v1alpha1.ReasonFailed)
		w.run(`kubectl patch delegation -n books pay -p '{"spec":{"retry":{"limit":5}}}'`)
		time.Sleep(10 * time.Minute)
		a.expectTasks("pay", failed, failed)
	},
	"cancel between two retries starts no further task": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Second, Failures: 2}, withRetries(5))
		w.mustAwait(books, "pay", v1alpha1.ReasonRetrying)
		w.run("kubectl delegation cancel -n books pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonCanceled)
		time.Sleep(10 * time.Minute)
		a.expectTasks("pay", failed)
	},
	"cancel and deletion during a retry cancel the retry's task": func(w *world) {
		a := w.setUp(traits{})
		for name, command := range map[string]string{"canceled": "delegation cancel", "deleted": "delete delegation"} {
			w.after(0, func() {
				a.submit(books, script{Name: name, Work: time.Minute, Failures: 2}, withRetries(5))
				w.mustAwait(books, name, v1alpha1.ReasonRetrying)
				w.mustAwait(books, name, v1alpha1.ReasonWorking)
				w.run("kubectl %s -n books %s", command, name)
				time.Sleep(10 * time.Minute)
				a.expectTasks(name, failed, canceled)
			})
		}
	},
	"no retry starts after notAfter, if the manager was away": func(w *world) {
		first, a := w.startManager(), w.startAgent(platform, "shared", traits{}).register()
		delayRetryBeyondNotAfter(a, first.crash, func() { w.startManager() })
	},
	"no retry starts after notAfter, if the job was suspended": func(w *world) {
		delayRetryBeyondNotAfter(w.setUp(traits{}),
			func() { w.setSuspend("delegation", books, "bid", true) }, func() { w.setSuspend("delegation", books, "bid", false) })
	},
	"no retry starts after notAfter, if the agent was busy": func(w *world) {
		a := w.setUp(traits{})
		delayRetryBeyondNotAfter(a, func() { a.stopGateway(http.StatusTooManyRequests, 5*time.Minute, false) }, func() {})
	},
	"refinement and input come from the task of the last retry": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "final"}, refining("draft"), withResultOf("draft"))
		a.submit(books, script{Name: "draft", Work: time.Second, Failures: 2, HasLargeResult: true}, withRetries(2))
		w.mustAwait(books, "final", v1alpha1.ReasonCompleted)
		for _, final := range a.listTasksOf("final") {
			draft, message := a.listTasksOf("draft")[2], gjson.ParseBytes(final.history[0])
			w.expect(final.contextID == draft.contextID && message.Get("referenceTaskIds").Raw == `["`+draft.id+`"]` &&
				message.Get("parts.1.text").Str == draft.result(), "the message doesn't follow task %s: %.500s", draft.id, message.Raw)
		}
	},

	// The limits of a RemoteAgent.
	"only new tasks wait for admission": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submit(books, script{Name: "asking", Work: time.Second, Questions: 1})
		w.mustAwait(books, "asking", v1alpha1.ReasonInputRequired)
		a.submit(books, script{Name: "running", Work: 2 * time.Minute})
		w.mustAwait(books, "running", v1alpha1.ReasonWorking)
		a.submit(books, script{Name: "chained"}, withResultOf("running"))
		a.submitBatch(books, 2, script{Name: "queued"})
		w.mustAwait(books, "chained", v1alpha1.ReasonWaitingForDelegation)
		w.mustAwait(books, "queued-01", v1alpha1.ReasonQueued)
		w.run("kubectl delegation cancel -n books queued-01")
		w.mustAwait(books, "queued-01", v1alpha1.ReasonCanceled)
		w.followAdvice(books, "asking")
		w.mustAwait(books, "asking", v1alpha1.ReasonCompleted)
		a.expectTasks("running", working)
	},
	"suspended RemoteAgent gets replies, but no new task and no retry": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "failing", Work: time.Minute, Failures: 1}, withRetries(1))
		a.submit(books, script{Name: "asking", Work: time.Second, Questions: 1})
		w.mustAwait(books, "asking", v1alpha1.ReasonInputRequired)
		w.setSuspend("remoteagent", platform, "shared", true)
		a.submit(books, script{Name: "new"})
		w.followAdvice(books, "asking")
		w.mustAwait(books, "asking", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "new", v1alpha1.ReasonSuspended)
		w.mustAwait(books, "failing", v1alpha1.ReasonSuspended)
	},

	// Schedules.
	"two managers start one task for each firing": func(w *world) {
		w.changeFaults(func(f *faults) { f.hasRivalManagers = true })
		w.startManager()
		a := w.setUp(traits{})
		policies := []v1alpha1.ConcurrencyPolicy{v1alpha1.ConcurrencyAllow, v1alpha1.ConcurrencyForbid, v1alpha1.ConcurrencyReplace}
		for _, policy := range policies {
			a.schedule(books, script{Name: strings.ToLower(string(policy)), Work: time.Second}, policy)
		}
		time.Sleep(5 * time.Minute)
		for _, policy := range policies {
			a.expectTasks(strings.ToLower(string(policy)), completed, completed)
		}
	},
	"Forbid schedule continues after an outage beyond the deliveryDeadline": func(w *world) {
		a := w.setUp(traits{})
		a.stopGateway(http.StatusTooManyRequests, 3*time.Minute+30*time.Second, false)
		a.schedule(books, script{Name: "report", Work: time.Second}, v1alpha1.ConcurrencyForbid)
		w.run(`kubectl patch delegationschedule -n books report -p '{"spec":{"template":{"spec":{"deliveryDeadline":"30s"}}}}'`)
		time.Sleep(3 * time.Minute)
		phase := w.get(books, "report-20000101-0002z").Status.Phase
		w.expect(phase == v1alpha1.PhaseUndelivered, "the run during the outage is %q", phase)
		w.mustAwait(books, "report-20000101-0004z", v1alpha1.ReasonCompleted)
	},
}

// delayRetryBeyondNotAfter holds up the retry of the job bid from pause until resume, and expects that it never starts.
func delayRetryBeyondNotAfter(a *agent, pause, resume func()) {
	a.w.disturbFor(10 * time.Minute)
	a.submit(books, script{Name: "bid", Work: time.Second, Failures: 1}, withRetries(1), notAfter(4*time.Minute))
	a.w.mustAwait(books, "bid", v1alpha1.ReasonRetrying)
	pause()
	time.Sleep(5 * time.Minute)
	resume()
	time.Sleep(5 * time.Minute)
	d := a.w.get(books, "bid")
	a.w.expect(d.Status.Phase.Finished() && d.Status.Reason().Class() == v1alpha1.ClassFailed, "after notAfter the job is %s", describe(d))
	a.expectTasks("bid", failed)
}
