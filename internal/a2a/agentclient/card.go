// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	cardPath    = ".well-known/agent-card.json" // A2A 1.0, section 8.2
	oldCardPath = ".well-known/agent.json"      // A2A 0.2; many agents of later versions still use it
)

// Limits for a card, which comes from outside.
const (
	maxCardBytes   = 1 << 20
	maxDescription = 1024 // bytes
	maxListItems   = 16   // of the interfaces in status, and of each list in a skill
	maxSkills      = 64
	maxSkillsBytes = 64 << 10
	maxInterfaces  = 64 // that are examined
)

var (
	// ErrCardUnavailable says that no card could be read. The cause is wrapped too.
	ErrCardUnavailable = errors.New("the agent card is not available")
	// ErrCardRefused is an ErrCardUnavailable that ends only with other credentials. The text ends with the remedy.
	ErrCardRefused = fmt.Errorf("%w without valid credentials", ErrCardUnavailable)
	// ErrCardInvalid says that the URL serves something other than an agent card.
	ErrCardInvalid = errors.New("the agent card is not valid")
)

// Card is what the operator uses of an agent card (A2A 1.0, section 4.4.1).
type Card struct {
	// Status is what users see of the card. Its texts are bounded and have no control characters.
	Status v1alpha1.CardStatus
	// Interfaces are as the card has them. SelectInterface returns one that can be used.
	Interfaces []v1alpha1.AgentInterface
	// Retention is how long the agent remembers a messageId; 0 if the card doesn't promise to deduplicate.
	Retention time.Duration
}

// VerifyFunc gets a card as it was served, and returns the document to use instead.
type VerifyFunc func(document []byte) ([]byte, error)

// FetchCard reads a card of at most 1 MiB from the first of cardURLs that has one, without redirects. It sends the
// credentials only after a 401 or a 403, and removes them and those of the history, which may be nil, from the card
// and from errors. A nil verify accepts every card.
// An error wraps that of verify, ErrCardUnavailable or ErrCardInvalid.
func FetchCard(
	ctx context.Context, n Network, ra *v1alpha1.RemoteAgent, creds auth.Credentials, history *SecretHistory,
	verify VerifyFunc,
) (*Card, error) {
	urls, err := cardURLs(ra)
	if err != nil {
		return nil, err
	}
	r := &cardReader{network: n, ra: ra, creds: creds, verify: verify, secrets: cmp.Or(history, &SecretHistory{})}
	r.secrets.add(listSecrets(nil, creds.Secrets()))
	var failure error
	for _, u := range urls {
		card, err := r.read(ctx, u)
		if !errors.Is(err, ErrCardInvalid) && !errors.Is(err, egress.ErrStatus) {
			return card, r.cleanError(err)
		}
		// The error to report is about the URL that had the card the last time, or else about the first one that exists.
		isBetter := errors.Is(failure, egress.StatusError(http.StatusNotFound)) && errors.Is(err, ErrCardRefused)
		if failure == nil || wasReadFrom(ra, u) || isBetter {
			failure = err
		}
	}
	return nil, r.cleanError(failure)
}

// cardURLs returns where the card may be. spec.cardURL is either the card's own URL or a base URL. If the card was read
// from /.well-known/agent-card.json before, only that counts: an older card elsewhere must not move the endpoint.
func cardURLs(ra *v1alpha1.RemoteAgent) ([]*url.URL, error) {
	u, err := url.Parse(ra.Spec.CardURL)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") || u.User != nil {
		return nil, fmt.Errorf("%w: cardURL must be an absolute http or https URL without credentials, "+
			"such as https://finance.example.com", ErrCardUnavailable)
	}
	if strings.HasSuffix(u.Path, ".json") {
		return []*url.URL{u}, nil
	}
	wellKnown := u.JoinPath(cardPath)
	if wasReadFrom(ra, wellKnown) {
		return []*url.URL{wellKnown}, nil
	}
	return []*url.URL{wellKnown, u.JoinPath(oldCardPath), u}, nil
}

func wasReadFrom(ra *v1alpha1.RemoteAgent, u *url.URL) bool {
	return ra.Status.Card != nil && ra.Status.Card.URL == egress.PublicURL(u.String())
}

// cardReader has the state of one FetchCard.
type cardReader struct {
	network Network
	ra      *v1alpha1.RemoteAgent
	creds   auth.Credentials
	verify  VerifyFunc
	secrets *SecretHistory
}

// get requests a document: first without credentials, then with them, and after a 401 once more with a new token.
func (r *cardReader) get(ctx context.Context, u *url.URL) ([]byte, error) {
	// Without the version, an agent that speaks both may offer only A2A 0.3, which has no lookup.
	header := http.Header{a2a.SvcParamVersion: {string(a2a.Version)}}
	if name := r.ra.Spec.SessionHeader; name != "" { // with a new value, each reading would start a machine
		header.Set(string(name), uuid.NewSHA1(uuid.NameSpaceURL, []byte("card:"+r.ra.Namespace+"/"+r.ra.Name)).String())
	}
	fetcher := egress.Fetcher{Network: r.network, MaxBytes: maxCardBytes, Header: header}
	document, err := fetcher.Get(ctx, u)
	if !isRefusal(err) || r.creds.Authorize == nil && r.creds.Header == nil {
		return document, err
	}
	maps.Copy(header, r.creds.Header)
	getWithCredentials := func() ([]byte, error) {
		form := (&http.Request{Header: http.Header{}}).WithContext(ctx)
		if r.creds.Authorize != nil {
			if err := r.creds.Authorize(form); err != nil {
				return nil, err
			}
		}
		r.secrets.add(listSecrets(form.Header, r.creds.Secrets()))
		maps.Copy(header, form.Header)
		return fetcher.Get(ctx, u)
	}
	document, err = getWithCredentials()
	if errors.Is(err, egress.StatusError(http.StatusUnauthorized)) && r.creds.Renew != nil && r.creds.Renew(header) {
		return getWithCredentials()
	}
	return document, err
}

func isRefusal(err error) bool {
	status, _ := errors.AsType[egress.StatusError](err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// adviseCredentials says what to correct if the card is refused.
func adviseCredentials(ra *v1alpha1.RemoteAgent) string {
	switch id := auth.Identify(ra); {
	case id.IsFederated:
		return "Check spec.headers, the scopes and parameters of spec.authentication.oauth2, " +
			"and the client's permissions at the agent"
	case id.ServiceAccount != "":
		return fmt.Sprintf("Check spec.headers, and that the agent accepts ServiceAccount %s with the audience in "+
			"spec.authentication.serviceAccountToken", id.ServiceAccount)
	case id.SecretCommand != "":
		return "Check spec.authentication and spec.headers, or correct the Secret" + id.SecretCommand
	}
	return "Set spec.authentication or spec.headers, or give the endpoint in spec.interfaces"
}

func (r *cardReader) read(ctx context.Context, u *url.URL) (*Card, error) {
	shown := egress.PublicURL(u.String())
	document, err := r.get(ctx, u)
	switch {
	case errors.Is(err, egress.ErrTooLarge):
		return nil, fmt.Errorf("%w: %s: %w", ErrCardInvalid, shown, err)
	case isRefusal(err):
		return nil, fmt.Errorf("%w: %s: %w. %s", ErrCardRefused, shown, err, adviseCredentials(r.ra))
	case errors.Is(err, auth.ErrClientRefused):
		return nil, fmt.Errorf("%w: %w", ErrCardRefused, err)
	case err != nil:
		return nil, fmt.Errorf("%w: %s: %w", ErrCardUnavailable, shown, err)
	}
	card, err := decodeCard(document)
	if err == nil && card.Interfaces == nil && card.Status.Skills == nil {
		err = errors.New("the JSON has neither interfaces nor skills")
	}
	if err == nil && r.verify != nil {
		if document, err = r.verify(document); err != nil {
			return nil, err
		}
	}
	if err == nil {
		card, err = decodeCard(redactCard(document, r.secrets.list(minSecret), r.ra.Spec.CardURL))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCardInvalid, shown, err)
	}
	card.Status.URL = shown
	return card, nil
}

// cleanError returns an error whose text is one line without credentials: a server may have written a part of it.
func (r *cardReader) cleanError(err error) error {
	if err == nil || errors.Is(err, ErrCardRefused) { // a refusal has no text of the server, and ends with a command
		return err
	}
	redact := func(text string) string {
		for _, secret := range r.secrets.list(minErrorSecret) {
			if !strings.Contains(r.ra.Spec.CardURL, secret) {
				quoted, escaped := strconv.Quote(secret), (&url.URL{Path: secret}).EscapedPath()
				text = strings.NewReplacer(secret, redacted, quoted[1:len(quoted)-1], redacted, escaped, redacted).Replace(text)
			}
		}
		return text
	}
	if e, ok := errors.AsType[*auth.Error](err); ok && e.Reason == v1alpha1.ReasonCardUntrusted {
		e.Message = redact(e.Message) // it quotes the card
	}
	return &cleanError{err, textutil.CleanLine(redact(err.Error()))}
}

type cleanError struct {
	cause error
	text  string
}

func (e *cleanError) Error() string { return e.text }
func (e *cleanError) Unwrap() error { return e.cause }

// decodeCard reads a card of any version. Members that the operator doesn't use may have any form.
func decodeCard(document []byte) (*Card, error) {
	value, err := parseJSON(string(document))
	if err != nil {
		return nil, err
	}
	card := readObject(value)
	interfaces, capabilities := readInterfaces(card), card.object("capabilities")
	out := &Card{
		Status: v1alpha1.CardStatus{
			Name: readName(card.get("name")), Version: readName(card.get("version")), Skills: readSkills(card),
			Streaming: capabilities.get("streaming").Bool(), PushNotifications: capabilities.get("pushNotifications").Bool(),
		},
		Interfaces: interfaces,
	}
	for _, i := range interfaces[:min(len(interfaces), maxListItems)] {
		out.Status.Interfaces = append(out.Status.Interfaces, v1alpha1.CardInterface{
			URL: cleanName(i.URL), ProtocolBinding: cleanName(i.ProtocolBinding), ProtocolVersion: cleanName(i.ProtocolVersion),
		})
	}
	capabilities.forEach("extensions", func(element gjson.Result) bool {
		extension := readObject(element)
		switch uri := textutil.CleanLine(extension.text("uri")); {
		case uri == v1alpha1.DeduplicationExtensionURI:
			out.Retention = readRetention(extension.object("params"))
		case slices.Contains(out.Status.ActiveExtensions, uri):
		case uri == forms.HITLExtension, uri == forms.StructuredInputExtension:
			out.Status.ActiveExtensions = append(out.Status.ActiveExtensions, uri)
		case uri != "" && extension.get("required").Bool():
			out.Status.RequiredExtensions = append(out.Status.RequiredExtensions, uri)
		}
		return len(out.Status.RequiredExtensions) < maxListItems
	})
	return out, nil
}

// readRetention returns the time that the deduplication extension promises: 72 hours by default, 0 if it is invalid.
func readRetention(params object) time.Duration {
	value, exists := params["retention"]
	if !exists {
		return 72 * time.Hour
	}
	retention, err := time.ParseDuration(value.String())
	if err != nil {
		return 0
	}
	return max(retention, 0)
}

// readInterfaces returns the interfaces of a card. A2A 1.0 lists them in supportedInterfaces. A2A 0.3 (section 5.5) has
// url with preferredTransport, and additionalInterfaces. Many cards mix both.
func readInterfaces(card object) []v1alpha1.AgentInterface {
	var list []v1alpha1.AgentInterface
	cardVersion := card.get("protocolVersion").String()
	add := func(i object, binding, defaultVersion string) {
		next := v1alpha1.AgentInterface{
			URL: i.text("url"), ProtocolBinding: binding, Tenant: i.text("tenant"),
			ProtocolVersion: cmp.Or(i.get("protocolVersion").String(), cardVersion, defaultVersion),
		}
		if next.URL != "" && !slices.Contains(list, next) && len(list) < maxInterfaces {
			list = append(list, next)
		}
	}
	addAll := func(name, defaultVersion string) {
		card.forEach(name, func(element gjson.Result) bool {
			i := readObject(element)
			add(i, cmp.Or(i.text("protocolBinding"), i.text("transport")), defaultVersion)
			return len(list) < maxInterfaces
		})
	}
	addAll("supportedInterfaces", "1.0")
	// Skip a url that supportedInterfaces lists: its default binding, JSONRPC, may be wrong.
	if !slices.ContainsFunc(list, func(i v1alpha1.AgentInterface) bool { return i.URL == card.text("url") }) {
		add(card, card.text("preferredTransport"), "0.3")
	}
	addAll("additionalInterfaces", "0.3")
	return list
}

// readSkills returns the skills that fit into the status.
func readSkills(card object) []v1alpha1.Skill {
	var list []v1alpha1.Skill
	size := 0
	inputModes, outputModes := readNames(card, "defaultInputModes"), readNames(card, "defaultOutputModes")
	card.forEach("skills", func(element gjson.Result) bool {
		s := readObject(element)
		skill := v1alpha1.Skill{
			ID: cmp.Or(readName(s.get("id")), readName(s.get("name"))), Name: readName(s.get("name")),
			Description: textutil.Truncate(textutil.CleanLine(s.text("description")), maxDescription),
			Tags:        readNames(s, "tags"), Examples: readNames(s, "examples"),
			InputModes: readNames(s, "inputModes"), OutputModes: readNames(s, "outputModes"),
		}
		if skill.ID == "" {
			return true
		}
		if skill.InputModes == nil {
			skill.InputModes = inputModes
		}
		if skill.OutputModes == nil {
			skill.OutputModes = outputModes
		}
		text, _ := json.Marshal(skill) // strings always have a JSON form
		if size += len(text); size > maxSkillsBytes {
			return false
		}
		list = append(list, skill)
		return len(list) < maxSkills
	})
	return list
}

func readNames(o object, member string) []string {
	var list []string
	o.forEach(member, func(element gjson.Result) bool {
		if name := readName(element); name != "" {
			list = append(list, name)
		}
		return len(list) < maxListItems
	})
	return list
}

// readName returns a string or a number as a name; "" for anything else.
func readName(value gjson.Result) string {
	if value.Type != gjson.String && value.Type != gjson.Number {
		return ""
	}
	return cleanName(value.String())
}
