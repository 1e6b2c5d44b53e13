// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/tidwall/gjson"
)

// This file is the gateway in front of an agent: its faults, and its record of what they did to each call.

var outcomeUnknown = fmt.Sprintf(`"error":{"code":%d,"message":"the outcome is unknown","data":[`+
	`{"@type":"type.googleapis.com/google.rpc.ErrorInfo","reason":"MESSAGE_OUTCOME_UNKNOWN","domain":"a2a.delegation.dev"}]}`,
	codeOutcomeUnknown)

// gateway has the faults of what stands in front of the agent.
type gateway struct {
	// Until downUntil the gateway responds with status, and the agent gets nothing.
	status    int
	downUntil time.Time
	// retryAfter is the Retry-After header of these responses, if any.
	retryAfter string
	// refusesOnlyMessages limits that outage to SendMessage.
	refusesOnlyMessages bool
	// explainsOutage gives these responses a body of plain text.
	explainsOutage bool
	// fails selects the calls that get a 500 instead of reaching the agent. It may be nil.
	fails func(call) bool
	// page is what some calls get instead of reaching the agent.
	page page
	// repeats is how many of the next jobs the gateway forwards twice.
	repeats int
	// losesResponses is how many of the next responses to messages the gateway drops.
	losesResponses int
	// replyLosses is what becomes of the next attempts of replies.
	replyLosses []loss
	// losesTrack selects the messageIds that the gateway holds without knowing their outcome, as a deduplicating proxy
	// does after a crash. It may be nil.
	losesTrack func(messageID string) bool
	// replacesResponse is the status with which the gateway responds to the next message, after it has forwarded it.
	replacesResponse int
	// raises is the status that the agent's own code raises for the next message, after it has acted on it.
	raises int
	// drainsUntil is until when the gateway refuses new jobs, as a proxy does before its agent restarts.
	drainsUntil time.Time
	// restartsUntil is until when the agent refuses connections after the loss of its store, whatever other outage there is.
	restartsUntil time.Time
}

// page is a page of HTML, as from a login proxy or during maintenance. The zero value intercepts nothing.
type page struct {
	status  int
	matches func(call) bool
}

func (p page) intercepts(c call) bool { return p.status != 0 && p.matches(c) }

func anyCall(call) bool { return true }

func (g *gateway) isDownFor(c call) bool {
	isAffected := c.isMessage() || !g.refusesOnlyMessages
	return isAffected && time.Now().Before(g.downUntil)
}

func (g *gateway) hasLostTrackOf(c call) bool {
	return c.isMessage() && g.losesTrack != nil && g.losesTrack(c.subject())
}

// arrival is a message that has reached the gateway.
type arrival struct {
	messageID string
	message   gjson.Result
	// metadata is that of the request.
	metadata gjson.Result
	at       time.Time
	isReply  bool
}

// gatewayResponse is what becomes of a call.
type gatewayResponse struct {
	status int
	// member is the result or the error of the JSON-RPC response, with its name.
	member string
	// retryAfter overrides the gateway's Retry-After header.
	retryAfter string
	lost       loss
	// isPage is true if the body is HTML.
	isPage bool
	// hasText is true if the body is plain text.
	hasText bool
	// isRaised is true if the status comes from the agent's own code.
	isRaised bool
}

// field returns the value at a path in the JSON-RPC response.
func (r gatewayResponse) field(path string) gjson.Result { return gjson.Get("{"+r.member+"}", path) }

// isInconclusive reports whether the response leaves open what the agent has done.
func (r gatewayResponse) isInconclusive() bool {
	if r.status >= http.StatusInternalServerError || r.isLoginPage() || r.isRaised {
		return true
	}

	code := r.field("error.code").Int()
	return code == codeInternal || code == codeOutcomeUnknown
}

// isLoginPage reports whether the response is a page whose status neither refuses the call nor blames the agent.
func (r gatewayResponse) isLoginPage() bool {
	isRefusal := r.status >= http.StatusBadRequest && r.status != http.StatusPaymentRequired
	return r.isPage && (!isRefusal || r.status > http.StatusGatewayTimeout)
}

func (a *agent) changeGateway(change func(*gateway)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.gateway)
}

// loseNextResponse makes the gateway forward the next message, and drop its response.
func (a *agent) loseNextResponse() {
	a.changeGateway(func(g *gateway) { g.losesResponses = 1 })
}

// setPage makes the gateway respond to the calls that match with a page of HTML. The status zero removes the page.
func (a *agent) setPage(status int, matches func(call) bool) {
	a.w.log(a.key.name, "sets the status of its page to %d", status)
	a.w.disturbFor(0)
	a.changeGateway(func(g *gateway) { g.page = page{status: status, matches: matches} })
}

// requireLogin puts a login page before the agent, and returns when it is gone.
func (a *agent) requireLogin(status int, duration time.Duration) {
	a.setPage(status, anyCall)
	time.Sleep(duration)
	a.setPage(0, nil)
}

// stopGateway makes the gateway respond to every request with an HTTP status for a duration.
func (a *agent) stopGateway(status int, duration time.Duration) {
	a.beginOutage(status, duration, false)
}

// refuseMessages is stopGateway for messages only.
func (a *agent) refuseMessages(status int, duration time.Duration) {
	a.beginOutage(status, duration, true)
}

func (a *agent) beginOutage(status int, duration time.Duration, refusesOnlyMessages bool) {
	a.w.log(a.key.name, "responds with %d for %s; only to messages: %t", status, duration.Round(time.Second), refusesOnlyMessages)
	a.w.disturbFor(duration)

	a.changeGateway(func(g *gateway) {
		g.status = status
		g.downUntil = time.Now().Add(duration)
		g.refusesOnlyMessages = refusesOnlyMessages
	})
}

// ServeHTTP takes a call through the rate limit, the network and the gateway to the agent, and back.
func (a *agent) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	rpc := gjson.ParseBytes(body)
	c := call{method: rpc.Get("method").Str, params: rpc.Get("params"), session: r.Header.Get(sessionHeader), began: time.Now()}
	if r.Method == http.MethodGet {
		c.method = methodGetCard
	}

	retryAfter := a.throttle(c)
	dice := a.w.newDice(a.key, c.method, c.subject())
	faults := a.w.readFaults()
	if c.isMessage() {
		a.w.countTowardsCrash(dice)
	}
	time.Sleep(dice.between(time.Millisecond, 100*time.Millisecond))

	if retryAfter > 0 {
		a.refuseThrottled(out, c, retryAfter)
		return
	}

	if c.isJob() {
		openJobs := a.countOpenJobs(1)
		defer a.countOpenJobs(-1)
		if a.concurrency > 0 && openJobs > a.concurrency {
			a.refuseOverload(out, c)
			return
		}
	}

	c.hangs = a.beginHang(c)
	response := a.exchange(r.Context(), c, faults.drawLoss(dice, faults.agentPercent))
	time.Sleep(dice.between(time.Millisecond, 100*time.Millisecond))

	if c.hangs {
		<-r.Context().Done()
		a.recordContact(c, gatewayResponse{lost: callerHungUp})
		return
	}
	a.respond(out, c, rpc.Get("id").Raw, response)
}

// exchange forwards a call, waits for the response of a blocking agent, and records what has gone wrong.
func (a *agent) exchange(ctx context.Context, c call, lost loss) gatewayResponse {
	arrived := request{call: c, at: time.Now()}
	response := a.forward(c, lost)

	taskID := response.field("result.task.id").Str
	deliversTask := taskID != "" && response.lost == noLoss
	if deliversTask && (a.holdsResponse || c.isBlocking()) {
		response.member, response.lost = a.awaitTask(ctx, taskID)
	}

	a.recordHarm(arrived, response)
	return response
}

// beginHang reports whether the connection of a call stays open without a response. A hang that a script asks for counts
// as a fault until the operator may suspect it.
func (a *agent) beginHang(c call) bool {
	if !c.isMessage() {
		return a.hangsInPolls && a.isPoll(c)
	}

	isScripted := gjson.Get(c.params.Get("message.parts.0.text").Str, "hangs").Bool()
	if !isScripted || slices.ContainsFunc(a.listArrivals(), func(earlier arrival) bool { return earlier.messageID == c.subject() }) {
		return a.neverResponds
	}

	a.w.log(a.key.name, "%s %s hangs", c.method, c.subject())
	a.w.disturbFor(defaultAttemptTimeout)
	return true
}

func (a *agent) respond(out http.ResponseWriter, c call, rpcID string, response gatewayResponse) {
	if response.lost != noLoss {
		a.recordContact(c, gatewayResponse{lost: response.lost})
		a.w.log(a.key.name, "%s %s: %s", c.method, c.subject(), response.lost)
		panic(http.ErrAbortHandler)
	}

	a.recordContact(c, response)
	if response.status != http.StatusOK || response.isPage {
		a.w.log(a.key.name, "%s %s gets %d", c.method, c.subject(), response.status)
		a.changeGateway(func(g *gateway) { out.Header().Set("Retry-After", cmp.Or(response.retryAfter, g.retryAfter)) })
	}
	if response.isPage {
		out.Header().Set("Content-Type", "text/html")
		out.WriteHeader(response.status)
		_, _ = fmt.Fprint(out, "<html>Please sign in.</html>")
		return
	}
	if response.hasText {
		http.Error(out, "that didn't work", response.status)
		return
	}
	if response.member == "" {
		out.WriteHeader(response.status)
		return
	}

	out.Header().Set("Content-Type", "application/json")
	out.WriteHeader(response.status)
	if c.isForCard() {
		_, _ = fmt.Fprint(out, response.field("result").Raw)
		return
	}
	_, _ = fmt.Fprintf(out, `{"jsonrpc":"2.0","id":%s,%s}`, rpcID, response.member)
}

func (a *agent) refuseThrottled(out http.ResponseWriter, c call, retryAfter time.Duration) {
	a.w.log(a.key.name, "%s %s exceeds the rate limit", c.method, c.subject())
	if a.hides429() {
		a.recordContact(c, gatewayResponse{status: http.StatusServiceUnavailable})
		out.WriteHeader(http.StatusServiceUnavailable)
		return
	}

	a.recordContact(c, gatewayResponse{status: http.StatusTooManyRequests})

	out.Header().Set("Retry-After", strconv.Itoa(int(retryAfter/time.Second)+1))
	out.WriteHeader(http.StatusTooManyRequests)
}

// refuseOverload responds to a job beyond the agent's concurrency. That is the operator's own doing, unless a fault has
// hidden an open send from it.
func (a *agent) refuseOverload(out http.ResponseWriter, c call) {
	a.w.log(a.key.name, "refuses %s, because it is working on %d jobs", c.subject(), a.concurrency)
	if a.w.hasBeenDisturbed() {
		a.recordHarm(request{call: c, at: time.Now()}, gatewayResponse{status: http.StatusServiceUnavailable})
	}

	a.recordContact(c, gatewayResponse{status: http.StatusServiceUnavailable})
	out.WriteHeader(http.StatusServiceUnavailable)
}

func (a *agent) countOpenJobs(change int) int {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.openJobs += change
	return a.openJobs
}

// forward applies the gateway's faults to a call, and passes it to the agent unless they stop it.
func (a *agent) forward(c call, lost loss) gatewayResponse {
	a.mu.Lock()
	defer a.mu.Unlock()

	if c.isMessage() {
		a.recordArrival(c)
	}

	g := &a.gateway
	if c.isReply() && len(g.replyLosses) > 0 {
		lost = g.replyLosses[0]
		g.replyLosses = g.replyLosses[1:]
		a.w.disturbFor(0)
	}

	switch {
	case g.refusesConnections():
		return gatewayResponse{lost: requestLost} // the connection was already open
	case g.isDownFor(c) || lost == requestLost:
		return gatewayResponse{status: g.status, hasText: g.explainsOutage, lost: lost}
	case g.page.intercepts(c):
		return gatewayResponse{status: g.page.status, isPage: true, lost: lost}
	case g.fails != nil && g.fails(c):
		return gatewayResponse{status: http.StatusInternalServerError, lost: lost}
	case g.hasLostTrackOf(c):
		return gatewayResponse{status: http.StatusOK, member: outcomeUnknown, lost: lost}
	case a.isRefusedByDrain(c):
		return gatewayResponse{status: http.StatusTooManyRequests, member: agentRestarting, retryAfter: "10", lost: lost}
	default:
		return a.relay(c, lost)
	}
}

// relay passes a call to the agent, and applies the gateway's faults to the response. The caller holds the mutex.
func (a *agent) relay(c call, lost loss) gatewayResponse {
	g := &a.gateway
	result, code := a.deliver(c)
	member := encodeMember(result, code)
	if code == codeTaskNotFound && a.namesLostTask {
		member = fmt.Sprintf(`"error":{"code":%d,"message":"Task not found: %s"}`, codeInternal, c.taskID())
	}

	if c.isMessage() && g.losesResponses > 0 {
		g.losesResponses--
		lost = responseLost
	}
	if c.isMessage() && g.replacesResponse != 0 {
		replaced := gatewayResponse{status: g.replacesResponse, lost: lost}
		g.replacesResponse = 0
		return replaced
	}
	if c.isMessage() && g.raises != 0 {
		raised := gatewayResponse{status: g.raises, hasText: true, isRaised: true, lost: lost}
		g.raises = 0
		return raised
	}
	return gatewayResponse{status: http.StatusOK, member: member, lost: lost}
}

// deliver passes a call to the agent, twice if the gateway repeats it.
func (a *agent) deliver(c call) (result any, code int) {
	if !c.isJob() || a.gateway.repeats == 0 {
		return a.handle(c)
	}

	a.w.log(a.key.name, "the gateway repeats message %s", c.subject())
	a.gateway.repeats--

	a.handle(c)
	return a.handle(c)
}

func encodeMember(result any, code int) string {
	if code != 0 {
		return fmt.Sprintf(`"error":{"code":%d,"message":"the agent refuses"}`, code)
	}
	return `"result":` + string(mustGet(json.Marshal(result)))
}

// recordArrival notes a message. The caller holds the mutex.
func (a *agent) recordArrival(c call) {
	a.arrivals = append(a.arrivals, arrival{
		messageID: c.subject(),
		message:   c.params.Get("message"),
		metadata:  c.params.Get("metadata"),
		at:        time.Now(),
		isReply:   c.isReply(),
	})
}

// recordHarm notes a message whose response is lost, late or inconclusive. If the operator hangs up early, that is its
// own doing.
func (a *agent) recordHarm(r request, response gatewayResponse) {
	if !r.isMessage() {
		return
	}

	hasTimedOut := time.Since(r.at) > a.responseTimeout()-time.Second
	isLate := r.hangs || hasTimedOut || a.w.hasOutlastedDrain(r)
	isLost := response.lost == requestLost || response.lost == responseLost
	isHarmed := isLate || isLost || response.isInconclusive()
	if !isHarmed {
		return
	}

	a.w.disturbFor(0)

	a.mu.Lock()
	defer a.mu.Unlock()
	a.harmed = append(a.harmed, r)
}

// hasOutlastedDrain reports whether a request has stayed open from a manager's SIGTERM to the end of its drain.
func (w *world) hasOutlastedDrain(r request) bool {
	for _, life := range w.readLifetimes() {
		wasOpenAtSIGTERM := life.terminated.After(r.at.Add(-time.Second))
		if wasOpenAtSIGTERM && time.Since(life.terminated) > defaultAttemptTimeout {
			return true
		}
	}
	return false
}
