// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"
)

const (
	// upstreamAndStore are the required flags, apart from --principal.
	upstreamAndStore = "--upstream=http://127.0.0.1:8090/ --store=memory "
	validFlags       = upstreamAndStore + "--principal=anonymous "
)

func TestParseAcceptsEachKindOfPrincipal(t *testing.T) {
	tests := map[string]string{
		"anonymous":  "--principal=anonymous",
		"jwt":        "--principal=jwt --jwt-issuer=i --jwt-audience=a --jwks-url=https://i/keys",
		"mtls":       "--principal=mtls --client-ca=ca --tls-cert=c --tls-key=k",
		"header":     "--principal=header --principal-header=X-P --trusted-proxies=10.0.0.0/8,::1/128",
		"credential": "--principal=credential --principal-key-file=k",
	}
	for name, flags := range tests {
		t.Run(name, func(t *testing.T) {
			if _, err := parse(strings.Fields(upstreamAndStore+flags), io.Discard); err != nil {
				t.Errorf("got error %v, want none", err)
			}
		})
	}
}

func TestParseConfiguresTheProxy(t *testing.T) {
	tests := map[string]struct {
		flags string
		field func(*options) any
		want  string
	}{
		"--upstream loses its trailing slash": {
			flags: "--upstream=http://127.0.0.1:8090/",
			field: func(o *options) any { return o.Upstream },
			want:  "http://127.0.0.1:8090",
		},
		"--public-url loses its trailing slash": {
			flags: "--public-url=https://example.com/a/",
			field: func(o *options) any { return o.PublicURL },
			want:  "https://example.com/a",
		},
		"--agent-url is repeatable": {
			flags: "--agent-url=https://a.internal --agent-url=https://b.internal",
			field: func(o *options) any { return o.AgentURLs },
			want:  "[https://a.internal https://b.internal]",
		},
		"--rest-path is repeatable": {
			flags: "--rest-path=/rest --rest-path=/v1",
			field: func(o *options) any { return o.RESTPaths },
			want:  "[/rest /v1]",
		},
		"--lookup defaults to best-effort": {
			field: func(o *options) any { return o.Lookup },
			want:  "best-effort",
		},
		"--consistency-delay may be zero": {
			flags: "--consistency-delay=0s",
			field: func(o *options) any { return o.ConsistencyDelay },
			want:  "0s",
		},
		"--retention defaults to 72 hours": {
			field: func(o *options) any { return o.Table.Retention },
			want:  "72h0m0s",
		},
		"--retention sets the table's retention": {
			flags: "--retention=2h",
			field: func(o *options) any { return o.Table.Retention },
			want:  "2h0m0s",
		},
		"--send-timeout sets the timeout": {
			flags: "--send-timeout=1s",
			field: func(o *options) any { return o.SendTimeout },
			want:  "1s",
		},
		"--max-request-bytes limits requests": {
			flags: "--max-request-bytes=4096",
			field: func(o *options) any { return o.MaxRequest },
			want:  "4096",
		},
		"--max-response-bytes limits responses": {
			flags: "--max-response-bytes=5000",
			field: func(o *options) any { return o.MaxResponse },
			want:  "5000",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			o, err := parse(strings.Fields(validFlags+tc.flags), io.Discard)
			if err != nil {
				t.Fatal(err)
			}

			if got := fmt.Sprint(tc.field(o)); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}

func TestFlagErrorsNameTheFlag(t *testing.T) {
	tests := map[string]struct {
		args        string
		wantMention string
	}{
		"an upstream is required":     {args: "", wantMention: "--upstream"},
		"the upstream is HTTP":        {args: "--upstream=ftp://a", wantMention: "-upstream"},
		"the upstream has no secrets": {args: "--upstream=http://u:p@a", wantMention: "-upstream"},
		"a store is required":         {args: "--upstream=http://a", wantMention: "--store"},
		"there is only one store":     {args: validFlags + "--store-file=x", wantMention: "--store-file"},

		"a principal is required": {args: upstreamAndStore, wantMention: "--principal"},
		"the principal is known":  {args: validFlags + "--principal=guess", wantMention: "--principal"},
		"jwt needs an issuer":     {args: validFlags + "--principal=jwt", wantMention: "--jwt-issuer"},
		"jwt needs keys":          {args: validFlags + "--principal=jwt --jwt-issuer=i --jwt-audience=a", wantMention: "--jwks-url"},
		"only jwt takes keys":     {args: validFlags + "--jwks-url=x", wantMention: "--jwks-url"},
		"header needs a name":     {args: validFlags + "--principal=header", wantMention: "--principal-header"},
		"header needs proxies":    {args: validFlags + "--principal=header --principal-header=X", wantMention: "--trusted-proxies"},
		"credential needs a key":  {args: validFlags + "--principal=credential", wantMention: "--principal-key-file"},
		"mtls needs a CA":         {args: validFlags + "--principal=mtls", wantMention: "--client-ca"},
		"mtls needs TLS":          {args: validFlags + "--principal=mtls --client-ca=x", wantMention: "--tls-cert"},

		"a certificate needs its key":      {args: validFlags + "--tls-cert=x", wantMention: "--tls-key"},
		"the retention outlasts the lease": {args: validFlags + "--retention=1s", wantMention: "--lease"},
		"a timeout is positive":            {args: validFlags + "--send-timeout=0s", wantMention: "--send-timeout"},
		"the delay isn't negative":         {args: validFlags + "--consistency-delay=-1s", wantMention: "--consistency-delay"},
		"the drain isn't negative":         {args: validFlags + "--drain-tasks=-1s", wantMention: "--drain-tasks"},
		"a size limit is positive":         {args: validFlags + "--max-request-bytes=0", wantMention: "--max-request-bytes"},
		"the lookup mode is known":         {args: validFlags + "--lookup=maybe", wantMention: "authoritative"},
		"trusted proxies are CIDRs":        {args: validFlags + "--trusted-proxies=10.0.0.1", wantMention: "CIDR"},
		"there are no arguments":           {args: validFlags + "extra", wantMention: "extra"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := parse(strings.Fields(tc.args), io.Discard)

			if err == nil || !strings.Contains(err.Error(), tc.wantMention) {
				t.Errorf("got error %v, want one that mentions %s", err, tc.wantMention)
			}
		})
	}
}

func TestParseReportsRequestForHelp(t *testing.T) {
	_, err := parse([]string{"-h"}, io.Discard)

	if !errors.Is(err, flag.ErrHelp) {
		t.Errorf("got error %v, want %v", err, flag.ErrHelp)
	}
}
