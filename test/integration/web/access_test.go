// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// listPaths returns the paths of all pages and files of the Delegation mine.
func (s scene) listPaths() []string {
	return strings.Fields(strings.ReplaceAll(
		"inbox/NS inbox/NS/mine work/NS conversation/NS/mine agents/NS file/NS/mine/sent/1 file/NS/mine/1/message.txt", "NS", s.Namespace))
}

func TestLocalWebUIRefusesStrangersBeforeCallingTheCluster(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	target, _ := url.Parse(config.Host)
	transport, err := rest.TransportFor(rest.AnonymousClientConfig(config))
	if err != nil {
		t.Fatal(err)
	}
	// Each admitted request begins with a list of one Delegation. The watches run independently of requests.
	var calls atomic.Int32
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		if kind := path.Base(r.In.URL.Path); !r.In.URL.Query().Has("watch") && kind != "remoteagents" && kind != "delegationschedules" {
			calls.Add(1)
		}
	}})
	t.Cleanup(proxy.Close)
	address, _ := s.startWebUI("--server", proxy.URL, "--token", issueToken("anna", time.Hour), "-n", s.Namespace)
	first := request(t, address, "")
	before := calls.Load()
	if first.status != http.StatusOK || before == 0 || !strings.Contains(first.header.Get("Content-Security-Policy"), "default-src 'none'") {
		t.Fatalf("after %d calls: %+v", before, first)
	}
	for name, got := range map[string]response{
		"second use":       request(t, address, ""),
		"other host":       request(t, first.url, "", "Host: rebound.example"),
		"foreign origin":   request(t, first.url, "", "Origin: https://evil.example"),
		"foreign form":     request(t, first.url+"/mine", "choice=approve", "Origin: null", "Sec-Fetch-Site: same-site"),
		"wrong secret":     request(t, strings.Replace(first.url, "/inbox/", "A/inbox/", 1), ""),
		"without a secret": request(t, address[:strings.LastIndex(address, "/")]+"/inbox/"+s.Namespace, ""),
	} {
		if got.status != http.StatusForbidden {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if n := calls.Load() - before; n != 0 {
		t.Errorf("the cluster got %d calls", n)
	}
}

func TestWebUIShowsNoSecretAndNoCredential(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.startFinance()
	s.grant("anna", "cluster-admin")
	const value = "correct-horse"
	s.Create(s.Secret("bank-login", map[string]string{"password": value}))
	s.ask(s.reconciliation("mine").Part(v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{
		SecretKeyRef: &v1alpha1.KeyReference{Name: "bank-login", Key: "password"},
	}}))
	token := issueToken("anna", time.Hour)
	address, _ := s.startWebUI("--token", token, "-n", s.Namespace)
	root, _, _ := strings.Cut(request(t, address, "").url, "inbox/")
	all := fmt.Sprint(request(t, root+"file/"+s.Namespace+"/mine/sent/3", ""))
	if !strings.Contains(all, "Secret bank-login") {
		t.Errorf("the Secret isn't named: %s", all)
	}
	for _, path := range s.listPaths() {
		got := request(t, root+path, "")
		if all += fmt.Sprint(got); got.status != http.StatusOK {
			t.Errorf("%+v", got)
		}
	}
	for _, secret := range []string{value, base64.StdEncoding.EncodeToString([]byte(value)), token} {
		if strings.Contains(all, secret) {
			t.Errorf("a response contains %s", secret)
		}
	}
}

func TestSharedWebUIUsesOnlyTheTokenOfEachRequest(t *testing.T) {
	t.Parallel()
	s, other := newScene(t), scene{cluster.Space(t), t}
	other.grant("eve", approver)
	s.startFinance()
	form := "choice=approve&digest=" + s.ask(s.reconciliation("mine")).Status.Questions[0].Digest
	// This process has an administrator's kubeconfig, which it must not use.
	root := s.awaitAddress(s.StartPlugin("ui", "--shared=127.0.0.1:0", "--namespaces", s.Namespace+","+other.Namespace))
	const bearer = "Authorization: Bearer "
	ben, eve := bearer+issueToken("ben", time.Hour), bearer+issueToken("eve", time.Hour)
	for _, path := range s.listPaths() {
		if got := request(t, root+path, "", ben); got.status != http.StatusOK {
			t.Fatalf("ben: %+v", got)
		}
	}
	question := root + "inbox/" + s.Namespace + "/mine"
	for header, want := range map[string]int{
		"X-Forwarded-User: ben":                401,
		bearer:                                 401,
		bearer + "forged":                      401,
		bearer + issueToken("ben", -time.Hour): 401,
		eve:                                    403,
	} {
		all := []response{request(t, question, form, header)}
		for _, path := range append(s.listPaths(), "events/"+s.Namespace) {
			all = append(all, request(t, root+path, "", header))
		}
		for _, got := range all {
			if got.status != want || strings.Contains(got.body, "finance") || strings.Contains(got.body, "(1)") {
				t.Errorf("%.30s: want %d: %+v", header, want, got)
			}
		}
	}
	got := request(t, root+"?namespace=", "", eve)
	if !strings.Contains(got.body, other.Namespace) || strings.Contains(got.body, s.Namespace) {
		t.Errorf("eve's namespaces: %+v", got)
	}
	if got := request(t, question, form, ben, "Sec-Fetch-Site: cross-site"); got.status != http.StatusForbidden {
		t.Errorf("another site's form with ben's session: %+v", got)
	}
	if got := request(t, question, form+"0", ben); got.status != http.StatusConflict {
		t.Errorf("a reply to another digest: %+v", got)
	}
	if names := s.Kubectl("get", "delegations", "-o", "name"); strings.Contains(names, "reply") {
		t.Errorf("a refused reply exists: %s", names)
	}
	s.Kubectl("delete", "rolebinding", "ben-"+approver)
	harness.Eventually(t, harness.Patience, "ben to lose access although his watch runs", func(context.Context) (bool, string) {
		got := request(t, root+"work/"+s.Namespace, "", ben)
		return got.status == http.StatusForbidden, got.body
	})
}

func TestWorkIsFilteredAndSplitIntoPages(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	for i := range 102 {
		s.Create(s.Delegation(fmt.Sprint("run-", i)).Build())
	}
	s.Kubectl("patch", "dlg", "run-0", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Completed"}}`)
	s.Kubectl("label", "dlg", "run-1", "run-2", "batch=september")
	root, _, _ := strings.Cut(request(t, s.webUIOf("anna"), "").url, "inbox/")
	for query, want := range map[string]int{
		"":                                100,
		"page=2":                          2,
		"page=3":                          0,
		"show=Completed":                  1,
		"show=In+progress&page=2":         1,
		"q=RUN-10":                        3,
		"agent=other":                     0,
		"label=batch%3Dseptember":         2,
		"label=batch%3Dseptember&q=run-1": 1,
		"label=%3D%3D":                    0,
	} {
		body := request(t, root+"work/"+s.Namespace+"?"+query, "").body
		if got, hasNext := strings.Count(body, `<tr id="row-`), strings.Contains(body, "Next page"); got != want || hasNext != (query == "") {
			t.Errorf("%q: %d rows, want %d; next page: %t", query, got, want, hasNext)
		}
	}
}
