// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bufio"
	"bytes"
	"context"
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
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"github.com/google/go-cmp/cmp"
	"k8s.io/utils/clock"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

func TestClientCredentialsGrant(t *testing.T) {
	for name, secretInBody := range map[string]bool{"sends the secret in the header": false, "sends the secret in the body": true} {
		t.Run(name, func(t *testing.T) {
			issuer := newIssuer(t)
			issuer.secretInBody = secretInBody
			ra := issuer.remoteAgent()
			ra.Spec.Authentication.OAuth2.Scopes = []string{"a2a.send", "a2a.read"}
			if secretInBody {
				ra.Spec.Authentication.OAuth2.ClientAuthentication = v1alpha1.ClientAuthenticationPost
			}
			provider, _ := newOAuth2Provider(clientSecret + "\n")

			requireToken(t, readCredentials(t, provider, ra), "t-1")

			if got := issuer.lastScope.Load(); got != "a2a.send a2a.read" {
				t.Errorf("scope = %q, want both scopes, separated by a space", got)
			}
		})
	}
}

// The forms are those that Entra, Google and Auth0 document.
func TestTokenRequestForms(t *testing.T) {
	const urn = "urn:ietf:params:oauth:"
	type parameters = map[string]v1alpha1.ParameterValue

	tests := map[string]struct {
		spec          v1alpha1.OAuth2Authentication
		wantForm      string
		wantBasicAuth bool
	}{
		"sends a client assertion": {
			spec: v1alpha1.OAuth2Authentication{
				ClientID:        "c",
				ClientAssertion: &v1alpha1.ServiceAccountTokenAuthentication{ServiceAccountName: "robot"},
				Scopes:          []string{"api://a/.default"},
			},
			wantForm: "grant_type=client_credentials&client_id=c&scope=api://a/.default&client_assertion=the-proof" +
				"&client_assertion_type=" + urn + "client-assertion-type:jwt-bearer",
		},
		"exchanges a token": {
			spec: v1alpha1.OAuth2Authentication{
				TokenExchange: &v1alpha1.ServiceAccountTokenAuthentication{ServiceAccountName: "robot"},
				Scopes:        []string{"cloud"},
				Parameters:    parameters{"audience": "//iam"},
			},
			wantForm: "grant_type=" + urn + "grant-type:token-exchange&scope=cloud&audience=//iam&subject_token=the-proof" +
				"&subject_token_type=" + urn + "token-type:jwt" +
				"&requested_token_type=" + urn + "token-type:access_token",
		},
		"lets parameters replace the types of an exchange, but not its token": {
			spec: v1alpha1.OAuth2Authentication{
				TokenExchange: &v1alpha1.ServiceAccountTokenAuthentication{ServiceAccountName: "robot"},
				Parameters:    parameters{"subject_token_type": "a", "requested_token_type": "b", "subject_token": "forged"},
			},
			wantForm: "grant_type=" + urn + "grant-type:token-exchange&subject_token=the-proof&subject_token_type=a&requested_token_type=b",
		},
		"sends an audience with a client secret, but no reserved parameter": {
			spec: v1alpha1.OAuth2Authentication{
				ClientID:   "c",
				Parameters: parameters{"audience": "finance", "grant_type": "password", "client_id": "d", "scope": "all"},
			},
			wantForm:      "grant_type=client_credentials&audience=finance",
			wantBasicAuth: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			wantForm, err := url.ParseQuery(tc.wantForm)
			requireError(t, err, nil)

			issuer := newIssuer(t)
			issuer.handler = func(w http.ResponseWriter, r *http.Request) {
				if err := r.ParseForm(); err != nil {
					t.Errorf("parsing the form: %v", err)
				}
				if diff := cmp.Diff(wantForm, r.PostForm); diff != "" {
					t.Errorf("unexpected form (-want +got):\n%s", diff)
				}
				if _, _, got := r.BasicAuth(); got != tc.wantBasicAuth {
					t.Errorf("uses Basic authentication: %t, want %t", got, tc.wantBasicAuth)
				}
				_, _ = io.WriteString(w, "access_token=t")
			}
			tc.spec.TokenURL = issuer.URL
			tc.spec.ClientAuthentication = v1alpha1.ClientAuthenticationBasic

			_, err = newTokenRequest(&tc.spec, "the-proof").Token(t.Context())

			requireError(t, err, nil)
		})
	}
}

func TestUnusualTokenResponsesAreAccepted(t *testing.T) {
	now := time.Now().Truncate(time.Second)

	tests := map[string]struct {
		contentType  string // JSON by default
		body         string
		wantLifetime time.Duration
	}{
		"Apigee's type and quoted lifetime": {
			body:         `{"access_token":"t-1","token_type":"BearerToken","expires_in":"3600"}`,
			wantLifetime: time.Hour,
		},
		"a fractional lifetime": {body: `{"access_token":"t-1","expires_in":3599.5}`, wantLifetime: time.Hour},
		"an empty lifetime":     {body: `{"access_token":"t-1","expires_in":""}`},
		"a negative lifetime":   {body: `{"access_token":"t-1","expires_in":-1}`},
		"Azure's expires_on": {
			body:         fmt.Sprintf(`{"access_token":"t-1","expires_on":"%d"}`, now.Add(time.Hour).Unix()),
			wantLifetime: time.Hour,
		},
		"an expiry date": {
			body:         fmt.Sprintf(`{"access_token":"t-1","expiresAt":%q}`, now.Add(time.Hour).Format(time.RFC3339)),
			wantLifetime: time.Hour,
		},
		"names in camel case":                 {body: `{"accessToken":"t-1","tokenType":"JWT","expiresIn":3600}`, wantLifetime: time.Hour},
		"JSON as text with a byte order mark": {contentType: "text/plain", body: "\ufeff\n" + `{"access_token":"t-1"}`},
		"a form as HTML":                      {contentType: "text/html", body: "access_token=t-1&expires_in=3600\n", wantLifetime: time.Hour},
		"the scheme in the token":             {body: `{"access_token":"Bearer t-1\n"}`},
		"other members of any type":           {body: `{"access_token":"t-1","error":false,"refresh_token":0,"scope":["a"]}`},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if tc.contentType == "" {
				tc.contentType = "application/json"
			}
			issuer := newIssuer(t)
			issuer.handler = respondWith(tc.contentType, tc.body)
			provider, _ := newOAuth2Provider(clientSecret)
			creds := readCredentials(t, provider, issuer.remoteAgent())

			requireToken(t, creds, "t-1")

			lifetime := time.Duration(lifetimeSeconds(parseMembers([]byte(tc.body)), now)) * time.Second
			if lifetime != tc.wantLifetime {
				t.Errorf("lifetime = %s, want %s", lifetime, tc.wantLifetime)
			}
			wantExpiry := tc.wantLifetime != 0
			if got := !creds.tokens.expireAt.IsZero(); got != wantExpiry {
				t.Errorf("the cached token expires: %t, want %t", got, wantExpiry)
			}
		})
	}
}

// Only a refused client requires user action. Other token endpoint failures are transient.
func TestOAuth2ReportsARefusedClient(t *testing.T) {
	for status, wantRefused := range map[int]bool{
		http.StatusBadRequest:         true,
		http.StatusUnauthorized:       true,
		http.StatusForbidden:          true,
		http.StatusRequestTimeout:     false,
		http.StatusTooManyRequests:    false,
		http.StatusServiceUnavailable: false,
	} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			issuer := newIssuer(t)
			issuer.handler = refuseWith(status, "invalid_client")
			provider, _ := newOAuth2Provider(clientSecret)
			creds := readCredentials(t, provider, issuer.remoteAgent())

			for range 2 { // the second call gets the cached error
				err := creds.Authorize(newRequest(t))

				if err == nil || errors.Is(err, ErrClientRefused) != wantRefused {
					t.Errorf("Authorize() = %v, want an error (ErrClientRefused: %t)", err, wantRefused)
				}
			}
		})
	}
}

func TestRefusalNamesEntrasCodeAndNothingElseOfTheDescription(t *testing.T) {
	issuer := newIssuer(t)
	issuer.handler = func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":"invalid_client","error_description":"AADSTS700213: no match for s3cr3t"}`, http.StatusUnauthorized)
	}
	provider, _ := newOAuth2Provider(clientSecret)

	err := readCredentials(t, provider, issuer.remoteAgent()).Authorize(newRequest(t))

	requireTokenEndpointError(t, err, "HTTP 401 Unauthorized, invalid_client, AADSTS700213: ")
}

func TestFailedTokenRequestIsReportedWithoutSecretsAndRetriedAfterABackoff(t *testing.T) {
	redirectTarget := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the redirect was followed with %s", r.Method)
	}))
	defer redirectTarget.Close()

	tests := map[string]struct {
		handler  http.HandlerFunc
		wantText []string
	}{
		"a wrong secret": {
			handler:  refuseWith(http.StatusUnauthorized, "invalid_client"),
			wantText: []string{"HTTP 401 Unauthorized, invalid_client", "key token of Secret finance-token"},
		},
		"a wrong scope": {
			handler:  refuseWith(http.StatusBadRequest, "invalid_scope"),
			wantText: []string{"HTTP 400 Bad Request, invalid_scope"},
		},
		"a nonstandard error code": {
			handler:  refuseWith(http.StatusBadRequest, clientSecret),
			wantText: []string{"HTTP 400 Bad Request: "},
		},
		"an error with status 200": {
			handler:  refuseWith(http.StatusOK, "invalid_client"),
			wantText: []string{"invalid_client"},
		},
		"an unavailable endpoint": {
			handler: func(w http.ResponseWriter, _ *http.Request) {
				http.Error(w, clientSecret, http.StatusServiceUnavailable)
			},
			wantText: []string{"HTTP 503"},
		},
		"a redirect": {
			handler:  http.RedirectHandler(redirectTarget.URL, http.StatusTemporaryRedirect).ServeHTTP,
			wantText: []string{"HTTP 307", "tokenURL"},
		},
		"invalid JSON": {
			handler:  respondWith("application/json", clientSecret),
			wantText: []string{"RFC 6749"},
		},
		"a response without a token": {
			handler:  respondWith("application/json", `{"token_type":"Bearer"}`),
			wantText: []string{"RFC 6749"},
		},
		"a token of another type": {
			handler:  respondWith("application/json", `{"access_token":"t","token_type":"DPoP"}`),
			wantText: []string{"the type dpop"},
		},
		"a token with a line break": {
			handler:  respondWith("application/json", `{"access_token":"t\r\nX-Admin: true","token_type":"Bearer"}`),
			wantText: []string{"isn't a valid header value"},
		},
		"a response over 256 KiB": {
			handler:  respondWith("application/json", `{"access_token":"t"}`+strings.Repeat(" ", 256<<10)),
			wantText: []string{"RFC 6749"},
		},
		"a lost connection": {
			handler:  func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
			wantText: []string{"RFC 6749"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			issuer := newIssuer(t)
			issuer.handler = func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				tc.handler(w, r)
			}
			provider, fakeClock := newOAuth2Provider(clientSecret)
			creds := readCredentials(t, provider, issuer.remoteAgent())

			err := creds.Authorize(newRequest(t))
			requireTokenEndpointError(t, err, append(tc.wantText, issuer.URL+"/token:")...)

			err = creds.Authorize(newRequest(t))
			requireError(t, err, errTokenEndpoint)
			if got := requests.Load(); got != 1 {
				t.Errorf("got %d requests before the backoff ended, want 1", got)
			}

			fakeClock.Step(2 * time.Second)
			issuer.handler = nil
			requireToken(t, creds, "t-1")
		})
	}
}

func TestEgressPolicyAppliesToTheTokenEndpoint(t *testing.T) {
	issuer := newIssuer(t)
	provider, _ := newOAuth2Provider(clientSecret)
	var defaultPolicy *egress.Policy
	provider.DialContext = defaultPolicy.DialContext

	err := readCredentials(t, provider, issuer.remoteAgent()).Authorize(newRequest(t))

	requireTokenEndpointError(t, err, "--egress-allow=127.0.0.0/8")
	requireError(t, err, egress.ErrDenied)
	if got := issuer.issued.Load(); got != 0 {
		t.Errorf("%d tokens were issued, want none", got)
	}
}

// Proxy environment variables are ignored. The proxy would receive the client secret, and the policy would check its
// address instead of the token endpoint's.
func TestNoProxyIsUsedForTokens(t *testing.T) {
	if os.Getenv(proxyChildVariable) == "" {
		rerunWithProxyVariables(t)
		return
	}
	if proxyURL, err := http.ProxyFromEnvironment(newRequest(t)); err != nil || proxyURL == nil {
		t.Fatalf("ProxyFromEnvironment() = %v, %v; want a proxy", proxyURL, err)
	}

	for scheme, address := range map[string]string{"http": "login.example.com:80", "https": "login.example.com:443"} {
		t.Run(scheme, func(t *testing.T) {
			var dialed string
			provider, _ := newOAuth2Provider(clientSecret)
			provider.DialContext = func(_ context.Context, _, target string) (net.Conn, error) {
				dialed = target
				return nil, errors.New("not connected")
			}
			creds := readCredentials(t, provider, oauth2Agent(scheme+"://"+address+"/token"))

			_ = creds.Authorize(newRequest(t))

			if dialed != address {
				t.Errorf("dialed %q, want %q", dialed, address)
			}
		})
	}
}

// FuzzToken checks that any response of a token endpoint yields either a token that a header can carry, or an error that
// shows nothing of the request or the response.
func FuzzToken(f *testing.F) {
	for _, body := range []string{
		``,
		`{}`,
		`{"access_token":"t-1","token_type":"bearer","expires_in":3600}`,
		`{"access_token":"t\n1"}`,
		`{"access_token":7,"expires_in":"x"}`,
		`{"access_token":"t","token_type":"mac"}`,
		`{"error":"invalid_client","error_description":"client_secret=s3cr3t"}`,
		`{"error":"s3cr3t\u0007"}`,
		`access_token=t-1&token_type=bearer&expires_in=9999999999999`,
		`{"access_token":"t","expires_in":-1e300}`,
	} {
		for _, status := range []int{200, 302, 400, 401, 503} {
			f.Add(status, "application/json", []byte(body))
			f.Add(status, "application/x-www-form-urlencoded", []byte(body))
		}
	}

	f.Fuzz(func(t *testing.T, status int, contentType string, body []byte) {
		if status < 200 || status > 999 {
			return // not a final response
		}
		provider := &Provider{Clock: clock.RealClock{}, DialContext: dialFixedResponse(status, contentType, body)}
		ra := agentWith(v1alpha1.Authentication{
			OAuth2: &v1alpha1.OAuth2Authentication{ClientID: "operator", TokenURL: "http://issuer.example.com/token"},
		})

		token, err := provider.oauth2Tokens(ra, "s3cr3t", nil).fetch(t.Context())

		if err == nil {
			if !isHeaderValue(token.AccessToken) {
				t.Errorf("token = %q, want a valid header value", token.AccessToken)
			}
			return
		}
		requireError(t, err, errTokenEndpoint)
		if token != nil {
			t.Errorf("got the token %v with an error, want none", token)
		}
		expectNoSecret(t, err.Error())
		if strings.ContainsFunc(err.Error(), unicode.IsControl) || len(err.Error()) > 512 {
			t.Errorf("error = %q, want at most 512 bytes and no control characters", err)
		}
	})
}

// proxyChildVariable is set in the process that rerunWithProxyVariables starts.
const proxyChildVariable = "CREDENTIAL_TEST_OF_PROXY"

// rerunWithProxyVariables runs the test in a new process, because a process reads the proxy variables only once.
func rerunWithProxyVariables(t *testing.T) {
	t.Helper()

	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = []string{proxyChildVariable + "=1"}
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"} {
		cmd.Env = append(cmd.Env, name+"=http://proxy.example.com:3128")
	}

	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("the test didn't pass in the child process: %v\n%s", err, out)
	}
}

// dialFixedResponse connects to an in-memory server that responds to one request.
func dialFixedResponse(status int, contentType string, body []byte) egress.DialFunc {
	response := &http.Response{
		StatusCode:    status,
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        http.Header{"Content-Type": {contentType}},
		ContentLength: int64(len(body)),
		Body:          io.NopCloser(bytes.NewReader(body)),
		Close:         true,
	}

	return func(context.Context, string, string) (net.Conn, error) {
		clientEnd, serverEnd := net.Pipe()
		go respondOnce(serverEnd, response)
		return clientEnd, nil
	}
}

// respondOnce ignores errors, because the client notices a broken connection.
func respondOnce(conn net.Conn, response *http.Response) {
	defer func() { _ = conn.Close() }()

	req, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}

	_, _ = io.Copy(io.Discard, req.Body)
	_ = response.Write(conn)
}
