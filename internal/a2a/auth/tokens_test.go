// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

const (
	clientID     = "operator:1"
	clientSecret = "s3cr3t+of/the=client"
)

// issuer is a token endpoint of RFC 6749, section 4.4. Tokens are numbered.
type issuer struct {
	*httptest.Server
	// post is true if the client secret is accepted only in the request body, not in the header.
	post bool
	// expiresIn is the lifetime of its tokens in seconds; 0 for none given.
	expiresIn int
	// answer, if set, responds instead of issuing a token.
	answer func(w http.ResponseWriter, r *http.Request)
	issued atomic.Int32
	mu     sync.Mutex
	scope  string
}

func newIssuer(t *testing.T) *issuer {
	t.Helper()
	i := &issuer{expiresIn: 3600}
	i.Server = httptest.NewServer(i)
	t.Cleanup(i.Close)
	return i
}

// ServeHTTP implements http.Handler.
func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if i.answer != nil {
		i.answer(w, r)
		return
	}
	if r.Method != http.MethodPost || r.FormValue("grant_type") != "client_credentials" {
		refuse(w, http.StatusBadRequest, "unsupported_grant_type")
		return
	}
	if !i.knows(r) {
		refuse(w, http.StatusUnauthorized, "invalid_client")
		return
	}
	i.mu.Lock()
	i.scope = r.FormValue("scope")
	i.mu.Unlock()
	body := map[string]any{"access_token": fmt.Sprintf("t-%d", i.issued.Add(1)), "token_type": "bearer"}
	if i.expiresIn != 0 {
		body["expires_in"] = i.expiresIn
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body)
}

// knows authenticates the client (RFC 6749, section 2.3.1): its id and secret are form-encoded in the header too.
func (i *issuer) knows(r *http.Request) bool {
	id, password := r.PostFormValue("client_id"), r.PostFormValue("client_secret")
	if !i.post {
		rawID, rawPassword, _ := r.BasicAuth()
		id, _ = url.QueryUnescape(rawID)
		password, _ = url.QueryUnescape(rawPassword)
	}
	return id == clientID && password == clientSecret
}

// refuse answers as RFC 6749, section 5.2 specifies, and repeats the request in the description, as some servers do.
func refuse(w http.ResponseWriter, status int, code string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": code, "error_description": "client_secret=" + clientSecret})
}

// client is a RemoteAgent that gets its tokens from an issuer.
func (i *issuer) client(change func(*v1alpha1.OAuth2Authentication)) *v1alpha1.RemoteAgent {
	o := &v1alpha1.OAuth2Authentication{
		TokenURL:             i.URL + "/token?key=s3cr3t-too",
		ClientID:             clientID,
		ClientSecretRef:      new(key("token")),
		ClientAuthentication: v1alpha1.ClientAuthenticationBasic,
	}
	if change != nil {
		change(o)
	}
	return agentWith(v1alpha1.Authentication{OAuth2: o})
}

// clocked returns a Provider with the client secret and a clock of its own.
func clocked(password string) (*Provider, *clocktesting.FakePassiveClock) {
	k, clock := newProvider(holding(password)), clocktesting.NewFakePassiveClock(time.Now())
	k.Clock = clock
	return k, clock
}

func read(t *testing.T, k *Provider, ra *v1alpha1.RemoteAgent) Credentials {
	t.Helper()
	creds, err := k.For(t.Context(), ra)
	if err != nil {
		t.Fatal(err)
	}
	return creds
}

func requireToken(t *testing.T, c Credentials, want string) {
	t.Helper()
	if got := authorized(t, c).Get("Authorization"); got != "Bearer "+want {
		t.Fatalf("%q, want token %s", got, want)
	}
}

// awaitToken waits for the background refresh.
func awaitToken(t *testing.T, c Credentials, want string) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); authorized(t, c).Get("Authorization") != "Bearer "+want; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited 20 s in vain for token %s", want)
		}
	}
}

func TestOAuth2(t *testing.T) {
	for _, post := range []bool{false, true} {
		i := newIssuer(t)
		i.post = post
		ra := i.client(func(o *v1alpha1.OAuth2Authentication) {
			o.Scopes = []string{"a2a.send", "a2a.read"}
			if post {
				o.ClientAuthentication = v1alpha1.ClientAuthenticationPost
			}
		})
		k, _ := clocked(clientSecret + "\n")
		requireToken(t, read(t, k, ra), "t-1")
		i.mu.Lock()
		if i.scope != "a2a.send a2a.read" {
			t.Errorf("scope %q", i.scope)
		}
		i.mu.Unlock()
	}
}

// Only a refused client requires user action. Other token endpoint failures are transient.
func TestOAuth2ReportsARefusedClient(t *testing.T) {
	for status, want := range map[int]bool{
		http.StatusBadRequest: true, http.StatusUnauthorized: true, http.StatusForbidden: true,
		http.StatusRequestTimeout: false, http.StatusTooManyRequests: false, http.StatusServiceUnavailable: false,
	} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			i := newIssuer(t)
			i.answer = func(w http.ResponseWriter, _ *http.Request) { refuse(w, status, "invalid_client") }
			k, _ := clocked(clientSecret)
			creds := read(t, k, i.client(nil))
			for range 2 { // the second call gets the cached error
				if err := creds.Authorize(request(t)); err == nil || errors.Is(err, ErrClientRefused) != want {
					t.Errorf("got %v; want a refusal of the client: %t", err, want)
				}
			}
		})
	}
}

// A token is refreshed in the background after four fifths of its lifetime.
func TestATokenIsKeptAndRenewed(t *testing.T) {
	i := newIssuer(t)
	i.expiresIn = 1000
	k, clock := clocked(clientSecret)
	creds := read(t, k, i.client(nil))
	requireToken(t, creds, "t-1")
	clock.SetTime(clock.Now().Add(790 * time.Second))
	requireToken(t, read(t, k, i.client(nil)), "t-1")
	clock.SetTime(clock.Now().Add(20 * time.Second))
	requireToken(t, creds, "t-1") // and asks for the next
	awaitToken(t, creds, "t-2")
	clock.SetTime(clock.Now().Add(995 * time.Second))
	requireToken(t, creds, "t-3") // the last seconds are not used
	k.Forget("uid-1")
	requireToken(t, read(t, k, i.client(nil)), "t-4")
	if n := i.issued.Load(); n != 4 {
		t.Errorf("%d tokens were issued, want 4", n)
	}
}

func TestTokenWithoutExpiry(t *testing.T) {
	i := newIssuer(t)
	i.expiresIn = 0
	k, clock := clocked(clientSecret)
	creds := read(t, k, i.client(nil))
	requireToken(t, creds, "t-1")
	clock.SetTime(clock.Now().Add(1000 * time.Hour))
	requireToken(t, creds, "t-1")
}

// A change of any parameter of the token request drops the cached token.
func TestChangedOAuth2SettingsGetANewToken(t *testing.T) {
	i := newIssuer(t)
	k, _ := clocked(clientSecret)
	requireToken(t, read(t, k, i.client(nil)), "t-1")
	requireToken(t, read(t, k, i.client(func(o *v1alpha1.OAuth2Authentication) { o.Scopes = []string{"more"} })), "t-2")
	k.APIReader = newProvider(holding("another")).APIReader
	if err := read(t, k, i.client(nil)).Authorize(request(t)); !errors.Is(err, errTokenEndpoint) {
		t.Errorf("with another secret: %v; want %v", err, errTokenEndpoint)
	}
}

// Requests that find no token share one request for it.
func TestConcurrentCallersShareOneTokenRequest(t *testing.T) {
	i := newIssuer(t)
	release := make(chan struct{})
	asked := make(chan struct{}, 8)
	i.answer = func(w http.ResponseWriter, _ *http.Request) {
		asked <- struct{}{}
		<-release
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprint(w, `{"access_token":"t","token_type":"Bearer"}`)
	}
	k, _ := clocked(clientSecret)
	creds := read(t, k, i.client(nil))
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if err := creds.Authorize(request(t)); err != nil {
				t.Error(err)
			}
		})
	}
	<-asked
	// A caller that gives up doesn't end the request of the others.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := creds.Authorize(request(t).WithContext(ctx)); !errors.Is(err, context.Canceled) {
		t.Errorf("%v; want %v", err, context.Canceled)
	}
	close(release)
	all.Wait()
	if len(asked) != 0 {
		t.Errorf("the token was asked for %d times more than once", len(asked))
	}
}

// A rejected token is replaced once for all callers.
func TestARejectedTokenIsRenewed(t *testing.T) {
	i := newIssuer(t)
	k, clock := clocked(clientSecret)
	creds := read(t, k, i.client(nil))
	with := func(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }
	requireToken(t, creds, "t-1")
	for range 2 { // the second had the same token
		if !creds.Renew(with("t-1")) {
			t.Fatal("no other token")
		}
		requireToken(t, creds, "t-2")
	}
	if creds.Renew(with("t-2")) {
		t.Error("a token was replaced that had just been got for one that was not accepted")
	}
	clock.SetTime(clock.Now().Add(time.Minute))
	if !creds.Renew(with("t-2")) {
		t.Error("no other token later")
	}
	requireToken(t, creds, "t-3")
	if creds.Renew(http.Header{}) {
		t.Error("a request without a token has another one")
	}
}

// An error, including what it wraps, quotes only the endpoint's status and a standard error code.
// After a failure, the request is retried with backoff.
func TestTokenEndpointFailures(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("%s to another place", r.Method)
	}))
	defer elsewhere.Close()
	responds := func(contentType, body string) func(http.ResponseWriter, *http.Request) {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", contentType)
			_, _ = fmt.Fprint(w, body)
		}
	}
	cases := []struct {
		name   string
		answer func(http.ResponseWriter, *http.Request)
		named  []string
	}{
		{
			"wrong secret",
			func(w http.ResponseWriter, _ *http.Request) { refuse(w, 401, "invalid_client") },
			[]string{"HTTP 401, invalid_client", "key token of Secret finance-token"},
		},
		{
			"wrong scope",
			func(w http.ResponseWriter, _ *http.Request) { refuse(w, 400, "invalid_scope") },
			[]string{"HTTP 400, invalid_scope"},
		},
		{
			"a code that is not the specification's",
			func(w http.ResponseWriter, _ *http.Request) { refuse(w, 400, clientSecret) },
			[]string{"HTTP 400: "},
		},
		{
			"an error under 200",
			func(w http.ResponseWriter, _ *http.Request) { refuse(w, 200, "invalid_client") },
			[]string{"invalid_client"},
		},
		{"away", func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, clientSecret, http.StatusServiceUnavailable)
		}, []string{"HTTP 503"}},
		{"a redirect", func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, elsewhere.URL, http.StatusTemporaryRedirect)
		}, []string{"HTTP 307", "tokenURL"}},
		{"no JSON", responds("application/json", clientSecret), []string{"RFC 6749"}},
		{"no token", responds("application/json", `{"token_type":"Bearer"}`), []string{"RFC 6749"}},
		{"another type", responds("application/json", `{"access_token":"t","token_type":"DPoP"}`), []string{"the type dpop"}},
		{
			"a token with a line break",
			responds("application/json", `{"access_token":"t\r\nX-Admin: true","token_type":"Bearer"}`),
			[]string{"isn't a valid header value"},
		},
		{
			"a response over 256 KiB",
			responds("application/json", `{"access_token":"t"}`+strings.Repeat(" ", 256<<10)),
			[]string{"RFC 6749"},
		},
		{"the connection lost", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, []string{"RFC 6749"}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			i := newIssuer(t)
			var asked atomic.Int32
			i.answer = func(w http.ResponseWriter, r *http.Request) { asked.Add(1); c.answer(w, r) }
			k, clock := clocked(clientSecret)
			creds := read(t, k, i.client(nil))
			err := creds.Authorize(request(t))
			requireQuiet(t, err, append(c.named, i.URL+"/token:"))
			if again := creds.Authorize(request(t)); !errors.Is(again, errTokenEndpoint) || asked.Load() != 1 {
				t.Errorf("immediately again: %v, and the endpoint was asked %d times", again, asked.Load())
			}
			clock.SetTime(clock.Now().Add(2 * time.Second))
			i.answer = nil
			requireToken(t, creds, "t-1")
		})
	}
}

// requireQuiet checks that a token endpoint error has the expected text, and that neither it nor a wrapped error
// contains a secret.
func requireQuiet(t *testing.T, err error, named []string) {
	t.Helper()
	if !errors.Is(err, errTokenEndpoint) {
		t.Fatalf("%v; want %v", err, errTokenEndpoint)
	}
	for _, name := range named {
		if !strings.Contains(err.Error(), name) {
			t.Errorf("%q does not say %s", err, name)
		}
	}
	for _, text := range []string{err.Error(), fmt.Sprintf("%+v", err), fmt.Sprintf("%#v", err)} {
		if strings.Contains(text, "s3cr3t") || strings.Contains(text, "of%2Fthe") {
			t.Errorf("the secret is shown: %s", text)
		}
	}
}

func TestDeniedTokenEndpoint(t *testing.T) {
	i := newIssuer(t)
	k, _ := clocked(clientSecret)
	k.DialContext = (*egress.Policy)(nil).DialContext
	err := read(t, k, i.client(nil)).Authorize(request(t))
	requireQuiet(t, err, []string{"--egress-allow=127.0.0.0/8"})
	if !errors.Is(err, egress.ErrDenied) || i.issued.Load() != 0 {
		t.Errorf("%v, after %d tokens", err, i.issued.Load())
	}
}

// A valid token stays in use while its issuer is unavailable.
func TestUnavailableIssuerDelaysNoCaller(t *testing.T) {
	i := newIssuer(t)
	i.expiresIn = 1000
	k, clock := clocked(clientSecret)
	creds := read(t, k, i.client(nil))
	requireToken(t, creds, "t-1")
	i.Close()
	clock.SetTime(clock.Now().Add(900 * time.Second))
	for range 3 {
		requireToken(t, creds, "t-1")
	}
	clock.SetTime(clock.Now().Add(99 * time.Second))
	requireQuiet(t, creds.Authorize(request(t)), []string{"no connection"})
}

// proxyTest is set for the process that has a proxy in its environment: a process reads that once.
const proxyTest = "CREDENTIAL_TEST_OF_PROXY"

// Proxy environment variables are ignored. The proxy would receive the client secret, and the policy would check its
// address instead of the token endpoint's.
func TestNoProxyIsUsedForTokens(t *testing.T) {
	if os.Getenv(proxyTest) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestNoProxyIsUsedForTokens$", "-test.v")
		for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"} {
			cmd.Env = append(cmd.Env, name+"=http://proxy.example.com:3128")
		}
		cmd.Env = append(cmd.Env, proxyTest+"=1")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: TestNoProxyIsUsedForTokens") {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	if u, err := http.ProxyFromEnvironment(request(t)); err != nil || u == nil {
		t.Fatalf("the variables name the proxy %v, %v", u, err)
	}
	for _, url := range []string{"http://login.example.com:80", "https://login.example.com:443"} {
		dialed := ""
		k, _ := clocked(clientSecret)
		k.DialContext = func(_ context.Context, _, address string) (net.Conn, error) {
			dialed = address
			return nil, errors.New("not connected")
		}
		creds := read(t, k, (&issuer{Server: &httptest.Server{}}).client(func(o *v1alpha1.OAuth2Authentication) {
			o.TokenURL = url + "/token"
		}))
		_ = creds.Authorize(request(t))
		if _, want, _ := strings.Cut(url, "://"); dialed != want {
			t.Errorf("%s: dialed %q", url, dialed)
		}
	}
}

// FuzzToken requires of whatever a token endpoint answers: a token that a header can carry, or an error that shows nothing
// of what was asked and answered.
func FuzzToken(f *testing.F) {
	const secret = "s3cr3t"
	for _, body := range []string{
		``,
		`{}`,
		`{"access_token":"t-1","token_type":"bearer","expires_in":3600}`,
		`{"access_token":"t\n1"}`,
		`{"access_token":7,"expires_in":"x"}`,
		`{"access_token":"t","token_type":"mac"}`,
		`{"error":"invalid_client","error_description":"client_secret=s3cr3t"}`,
		`{"error":"s3cr3t\u0007"}`,
		`access_token=t-1&token_type=bearer&expires_in=9999999999999`, `{"access_token":"t","expires_in":-1e300}`,
	} {
		for _, status := range []int{200, 302, 400, 401, 503} {
			f.Add(status, "application/json", []byte(body))
			f.Add(status, "application/x-www-form-urlencoded", []byte(body))
		}
	}
	f.Fuzz(func(t *testing.T, status int, contentType string, body []byte) {
		if status < 200 || status > 999 {
			return // no final response
		}
		answer := &http.Response{
			StatusCode: status, ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{"Content-Type": {contentType}},
			ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)), Close: true,
		}
		k := &Provider{
			Clock: clock.RealClock{},
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				ours, theirs := net.Pipe()
				go answerOnce(theirs, answer)
				return ours, nil
			},
		}
		ra := agentWith(v1alpha1.Authentication{
			OAuth2: &v1alpha1.OAuth2Authentication{ClientID: "operator", TokenURL: "http://issuer.example.com/token"},
		})
		got, err := k.oauth2Tokens(ra, secret, nil).fetch(t.Context())
		switch {
		case err == nil && !isHeaderValue(got.AccessToken):
			t.Errorf("token %q", got.AccessToken)
		case err != nil && (!errors.Is(err, errTokenEndpoint) || got != nil):
			t.Errorf("%v, with token %v", err, got)
		case err != nil && (strings.Contains(err.Error(), secret) ||
			strings.ContainsFunc(err.Error(), unicode.IsControl) || len(err.Error()) > 512):
			t.Errorf("error %q", err)
		}
	})
}

// answerOnce is a server of one request. What breaks the connection is the client's to notice.
func answerOnce(conn net.Conn, answer *http.Response) {
	defer func() { _ = conn.Close() }()
	if req, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
		_, _ = io.Copy(io.Discard, req.Body)
		_ = answer.Write(conn)
	}
}
