// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package conformance checks an A2A server against docs/extension.md.
package conformance

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	"github.com/a2aproject/a2a-go/v2/a2aclient/agentcard"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

var (
	agentURL = flag.String("url", "", "base URL of the agent to check; the default is the library's example")
	text     = flag.String("text", "This is a test. Do nothing.", "text of a message that the agent accepts")
)

// TestConformance checks each JSON-RPC and HTTP+JSON interface of A2A 1.0 in the agent's card.
// A2A_HEADER and A2A_OTHER_HEADER may each hold a header, "Name: value", that authenticates a caller.
func TestConformance(t *testing.T) {
	url := *agentURL
	if url == "" {
		url = startExample(t, t.TempDir()).url
	}
	card := fetchCard(t, url)

	t.Run("card declares the extension", func(t *testing.T) { checkExtension(t, card) })
	t.Run("store keeps its id", func(t *testing.T) { checkStoreID(t, card, url) })

	endpoints := checkableEndpoints(card)
	if len(endpoints) == 0 {
		t.Fatal("the card has no JSON-RPC or HTTP+JSON interface of A2A 1.0")
	}
	for _, endpoint := range endpoints {
		t.Run(string(endpoint.ProtocolBinding), func(t *testing.T) {
			s := &suite{endpoint: endpoint, preferred: endpoints[0], canStream: card.Capabilities.Streaming}
			s.sendFirstMessage(t)

			t.Run("replay gets the first outcome", s.checkReplay)
			t.Run("replay with other metadata gets the first outcome", s.checkReplayWithOtherMetadata)
			t.Run("streamed replay gets the first outcome", s.checkStreamedReplay)
			t.Run("known id with another body is refused", s.checkMismatch)
			t.Run("concurrent copies of a new id get one new outcome", s.checkConcurrentCopies)
			t.Run("refused message is forgotten", s.checkRefusedMessage)
			t.Run("another caller gets another outcome", s.checkOtherCaller)
		})
	}
}

func checkExtension(t *testing.T, card *a2a.AgentCard) {
	extension := findExtension(card)
	if extension.URI == "" {
		t.Fatalf("capabilities.extensions lacks %s", dedup.ExtensionURI)
	}

	if extension.Required {
		t.Error("the extension must not be required")
	}

	value, declared := extension.Params["retention"]
	if !declared {
		return
	}
	retention, err := time.ParseDuration(fmt.Sprint(value))
	if err != nil || retention <= 0 {
		t.Errorf("params.retention is %v; want a positive duration such as 72h", value)
	}
}

// checkStoreID reads the card several times, so that replicas with separate stores are likely to show.
func checkStoreID(t *testing.T, card *a2a.AgentCard, url string) {
	const (
		reads     = 8
		maxLength = 128
	)

	value, declared := findExtension(card).Params[dedup.StoreIDParam]
	if !declared {
		t.Skip("the card names no store, so a client can't notice its loss")
	}
	id, _ := value.(string)
	if id == "" || len(id) > maxLength {
		t.Fatalf("params.storeId is %#v; want a string of 1 to %d bytes", value, maxLength)
	}

	for range reads {
		if again := findExtension(fetchCard(t, url)).Params[dedup.StoreIDParam]; again != id {
			t.Fatalf("params.storeId is %q, and then %#v; want the same id for as long as the store exists", id, again)
		}
	}
}

// findExtension returns the card's entry for deduplication, or the zero value.
func findExtension(card *a2a.AgentCard) a2a.AgentExtension {
	i := slices.IndexFunc(card.Capabilities.Extensions, func(e a2a.AgentExtension) bool { return e.URI == dedup.ExtensionURI })
	if i < 0 {
		return a2a.AgentExtension{}
	}
	return card.Capabilities.Extensions[i]
}

// checkableEndpoints returns the card's JSON-RPC and HTTP+JSON interfaces of A2A 1.0.
func checkableEndpoints(card *a2a.AgentCard) []*a2a.AgentInterface {
	var endpoints []*a2a.AgentInterface
	for _, e := range card.SupportedInterfaces {
		usesJSON := e.ProtocolBinding == a2a.TransportProtocolJSONRPC || e.ProtocolBinding == a2a.TransportProtocolHTTPJSON
		if usesJSON && strings.HasPrefix(string(e.ProtocolVersion), "1.") {
			endpoints = append(endpoints, e)
		}
	}
	return endpoints
}

// suite checks one interface of an agent.
type suite struct {
	endpoint *a2a.AgentInterface
	// preferred is the first checkable interface in the card.
	preferred *a2a.AgentInterface
	canStream bool

	// sendFirstMessage sets these fields.
	client       *a2aclient.Client
	messageID    string
	firstOutcome string
}

// sendFirstMessage sends the message that the checks replay.
func (s *suite) sendFirstMessage(t *testing.T) {
	t.Helper()

	s.client = newClient(t, s.endpoint, "A2A_HEADER")
	s.messageID = rand.Text()

	outcome, err := send(t.Context(), s.client, newRequest(s.messageID))
	if err != nil {
		t.Fatalf("the agent didn't accept the first message; check -text and A2A_HEADER: %v", err)
	}
	s.firstOutcome = outcome
}

func (s *suite) checkReplay(t *testing.T) {
	s.expectFirstOutcome(t, s.client, newRequest(s.messageID))

	if s.endpoint.Tenant == s.preferred.Tenant {
		s.expectFirstOutcome(t, newClient(t, s.preferred, "A2A_HEADER"), newRequest(s.messageID))
	}
}

func (s *suite) checkReplayWithOtherMetadata(t *testing.T) {
	req := newRequest(s.messageID)
	req.Message.Metadata = map[string]any{"attempt": 2}

	s.expectFirstOutcome(t, s.client, req)
}

func (s *suite) checkStreamedReplay(t *testing.T) {
	if !s.canStream {
		t.Skip("the card declares no streaming")
	}

	for event, err := range s.client.SendStreamingMessage(t.Context(), newRequest(s.messageID)) {
		if err != nil || describe(event) != s.firstOutcome {
			t.Errorf("got %+v and error %v, want %q", event, err, s.firstOutcome)
		}
		return
	}
	t.Error("the stream has no event")
}

func (s *suite) checkMismatch(t *testing.T) {
	changes := map[string]func(*a2a.Message){
		"parts":            func(m *a2a.Message) { m.Parts[0] = a2a.NewTextPart(*text + " ") },
		"contextId":        func(m *a2a.Message) { m.ContextID = "other" },
		"taskId":           func(m *a2a.Message) { m.TaskID = "other" },
		"referenceTaskIds": func(m *a2a.Message) { m.ReferenceTasks = []a2a.TaskID{"other"} },
	}
	for member, change := range changes {
		req := newRequest(s.messageID)
		change(req.Message)

		_, err := send(t.Context(), s.client, req)

		if !errors.Is(err, a2a.ErrInvalidParams) || dedup.Reason(err) != dedup.ReasonMismatch {
			t.Errorf("other %s: got error %v, want invalid params with the reason %s", member, err, dedup.ReasonMismatch)
		}
	}

	s.expectFirstOutcome(t, s.client, newRequest(s.messageID))
}

func (s *suite) checkConcurrentCopies(t *testing.T) {
	outcomes, err := sendCopies(t.Context(), s.client, rand.Text(), 16)
	if err != nil {
		t.Fatalf("got %q and error %v, want no error", outcomes, err)
	}

	if len(outcomes) != 1 || outcomes[0] == s.firstOutcome {
		t.Errorf("got %q, want one outcome other than %q", outcomes, s.firstOutcome)
	}
}

func (s *suite) checkRefusedMessage(t *testing.T) {
	req := newRequest(rand.Text())
	req.Message.TaskID = a2a.NewTaskID()
	_, err := send(t.Context(), s.client, req)
	if !errors.Is(err, a2a.ErrTaskNotFound) {
		t.Fatalf("message to an unknown task: got error %v, want task not found", err)
	}

	_, err = send(t.Context(), s.client, newRequest(req.Message.ID))

	if err != nil {
		t.Errorf("corrected message: got error %v, want none", err)
	}
}

func (s *suite) checkOtherCaller(t *testing.T) {
	if os.Getenv("A2A_OTHER_HEADER") == "" {
		t.Skip("A2A_OTHER_HEADER isn't set")
	}
	otherCaller := newClient(t, s.endpoint, "A2A_OTHER_HEADER")

	got, err := send(t.Context(), otherCaller, newRequest(s.messageID))

	if err != nil || got == s.firstOutcome {
		t.Errorf("got %q and error %v, want a new outcome", got, err)
	}
}

func (s *suite) expectFirstOutcome(t *testing.T, client *a2aclient.Client, req *a2a.SendMessageRequest) {
	t.Helper()

	got, err := send(t.Context(), client, req)
	if got != s.firstOutcome {
		t.Errorf("got %q and error %v, want %q", got, err, s.firstOutcome)
	}
}

func newRequest(messageID string) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{
		Message: &a2a.Message{ID: messageID, Role: a2a.MessageRoleUser, Parts: a2a.ContentParts{a2a.NewTextPart(*text)}},
		Config:  &a2a.SendMessageConfig{ReturnImmediately: true},
	}
}

// send repeats the message while an earlier request is in progress, and describes the outcome.
func send(ctx context.Context, client *a2aclient.Client, req *a2a.SendMessageRequest) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	for {
		result, err := client.SendMessage(ctx, req)
		if err == nil {
			return describe(result), nil
		}
		if dedup.Reason(err) != dedup.ReasonInProgress {
			return "", err
		}

		time.Sleep(dedup.RetryAfter)
	}
}

// sendCopies sends n copies concurrently and returns their distinct outcomes.
func sendCopies(ctx context.Context, client *a2aclient.Client, messageID string, n int) ([]string, error) {
	outcomes := make([]string, n)
	errs := make([]error, n)
	var copies sync.WaitGroup
	for i := range n {
		copies.Go(func() { outcomes[i], errs[i] = send(ctx, client, newRequest(messageID)) })
	}
	copies.Wait()

	outcomes = slices.DeleteFunc(outcomes, func(outcome string) bool { return outcome == "" })
	slices.Sort(outcomes)
	return slices.Compact(outcomes), errors.Join(errs...)
}

func describe(event a2a.Event) string {
	if message, ok := event.(*a2a.Message); ok {
		return "message " + message.ID
	}
	return "task " + string(event.TaskInfo().TaskID)
}

func fetchCard(t *testing.T, url string) *a2a.AgentCard {
	t.Helper()
	card, err := agentcard.NewResolver(newHTTPClient("A2A_HEADER")).Resolve(t.Context(), url)
	if err != nil {
		t.Fatalf("can't read the agent's card; check -url: %v", err)
	}
	return card
}

func newClient(t *testing.T, endpoint *a2a.AgentInterface, headerVariable string) *a2aclient.Client {
	t.Helper()
	transport := newHTTPClient(headerVariable)
	client, err := a2aclient.NewFromEndpoints(t.Context(), []*a2a.AgentInterface{endpoint},
		a2aclient.WithJSONRPCTransport(transport), a2aclient.WithRESTTransport(transport))
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func newHTTPClient(headerVariable string) *http.Client {
	return &http.Client{
		Transport:     headerTransport(os.Getenv(headerVariable)),
		Timeout:       time.Minute,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// headerTransport adds a header, given as "Name: value", to each request.
type headerTransport string

func (h headerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if name, value, ok := strings.Cut(string(h), ":"); ok {
		r = r.Clone(r.Context())
		r.Header.Set(name, strings.TrimSpace(value))
	}
	return http.DefaultTransport.RoundTrip(r)
}
