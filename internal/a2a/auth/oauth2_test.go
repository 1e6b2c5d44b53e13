// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// The forms are those that Entra, Google and Auth0 document.
func TestTokenRequests(t *testing.T) {
	const urn, proof = "urn:ietf:params:oauth:", "the-proof"
	type parameters = map[string]v1alpha1.ParameterValue
	robot := &v1alpha1.ServiceAccountTokenAuthentication{ServiceAccountName: "robot"}
	for name, c := range map[string]struct {
		spec      v1alpha1.OAuth2Authentication
		want      string
		wantBasic bool
	}{
		"a client assertion": {
			spec: v1alpha1.OAuth2Authentication{ClientID: "c", ClientAssertion: robot, Scopes: []string{"api://a/.default"}},
			want: "grant_type=client_credentials&client_id=c&scope=api://a/.default&client_assertion=the-proof" +
				"&client_assertion_type=" + urn + "client-assertion-type:jwt-bearer",
		},
		"a token exchange": {
			spec: v1alpha1.OAuth2Authentication{
				TokenExchange: robot,
				Scopes:        []string{"cloud"},
				Parameters:    parameters{"audience": "//iam"},
			},
			want: "grant_type=" + urn + "grant-type:token-exchange&scope=cloud&audience=//iam&subject_token=the-proof" +
				"&subject_token_type=" + urn + "token-type:jwt" +
				"&requested_token_type=" + urn + "token-type:access_token",
		},
		"a token exchange with other types": {
			spec: v1alpha1.OAuth2Authentication{
				TokenExchange: robot,
				Parameters:    parameters{"subject_token_type": "a", "requested_token_type": "b", "subject_token": "forged"},
			},
			want: "grant_type=" + urn + "grant-type:token-exchange&subject_token=the-proof&subject_token_type=a&requested_token_type=b",
		},
		"a client secret with an audience and reserved parameters": {
			spec: v1alpha1.OAuth2Authentication{
				ClientID:   "c",
				Parameters: parameters{"audience": "finance", "grant_type": "password", "client_id": "d", "scope": "all"},
			},
			want: "grant_type=client_credentials&audience=finance", wantBasic: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			i := newIssuer(t)
			i.answer = func(w http.ResponseWriter, r *http.Request) {
				want, _ := url.ParseQuery(c.want)
				if _, _, isBasic := r.BasicAuth(); r.ParseForm() != nil || !reflect.DeepEqual(r.PostForm, want) || isBasic != c.wantBasic {
					t.Errorf("got %v, with Basic: %t; want %v", r.PostForm, isBasic, want)
				}
				_, _ = io.WriteString(w, "access_token=t")
			}
			c.spec.TokenURL, c.spec.ClientAuthentication = i.URL, v1alpha1.ClientAuthenticationBasic
			if _, err := newTokenRequest(&c.spec, proof).Token(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestUnusualTokenResponses(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	for _, c := range []struct {
		name, contentType, body string
		lifetime                time.Duration
	}{
		{"Apigee's", "application/json", `{"access_token":"t-1","token_type":"BearerToken","expires_in":"3600"}`, time.Hour},
		{"a float", "application/json", `{"access_token":"t-1","expires_in":3599.5}`, time.Hour},
		{"an empty lifetime", "application/json", `{"access_token":"t-1","expires_in":""}`, 0},
		{"a negative lifetime", "application/json", `{"access_token":"t-1","expires_in":-1}`, 0},
		{"Azure's expires_on", "application/json", fmt.Sprintf(`{"access_token":"t-1","expires_on":"%d"}`, now.Unix()+3600), time.Hour},
		{
			"a date",
			"application/json",
			fmt.Sprintf(`{"access_token":"t-1","expiresAt":%q}`, now.Add(time.Hour).Format(time.RFC3339)),
			time.Hour,
		},
		{"camel case", "application/json", `{"accessToken":"t-1","tokenType":"JWT","expiresIn":3600}`, time.Hour},
		{"JSON as text with a byte order mark", "text/plain", "\ufeff\n" + `{"access_token":"t-1"}`, 0},
		{"a form as HTML", "text/html", "access_token=t-1&expires_in=3600\n", time.Hour},
		{"the scheme in the token", "application/json", `{"access_token":"Bearer t-1\n"}`, 0},
		{"other members of any type", "application/json", `{"access_token":"t-1","error":false,"refresh_token":0,"scope":["a"]}`, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			i := newIssuer(t)
			i.answer = func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", c.contentType)
				_, _ = io.WriteString(w, c.body)
			}
			k, _ := clocked(clientSecret)
			creds := read(t, k, i.client(nil))
			requireToken(t, creds, "t-1")
			lifetime := time.Duration(lifetimeSeconds(parseMembers([]byte(c.body)), now)) * time.Second
			if lifetime != c.lifetime || creds.tokens.expireAt.IsZero() != (lifetime == 0) {
				t.Errorf("the token lives for %s and is used until %s; want %s", lifetime, creds.tokens.expireAt, c.lifetime)
			}
		})
	}
}

func TestRefusalNamesEntrasCodeAndNothingElseOfTheDescription(t *testing.T) {
	i := newIssuer(t)
	i.answer = func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":"invalid_client","error_description":"AADSTS700213: no match for s3cr3t"}`, http.StatusUnauthorized)
	}
	k, _ := clocked(clientSecret)
	requireQuiet(t, read(t, k, i.client(nil)).Authorize(request(t)), []string{"HTTP 401, invalid_client, AADSTS700213: "})
}
