// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
	"github.com/delegation-dev/delegation-operator/internal/version"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// options holds the command-line flags.
type options struct {
	dedupproxy.Config

	listenAddress  string
	addressFile    string
	metricsAddress string
	probeAddress   string
	tlsCert        string
	tlsKey         string
	logLevel       slog.Level
	drainTimeout   time.Duration

	upstreamCA     string
	connectTimeout time.Duration

	store     string
	storeFile string

	principal string
	issuer    string
	audience  string
	jwksURL   string
	jwksFile  string
	clientCA  string
	keyFile   string

	// namespaces has the values of --namespaces. Config.Namespaces is derived from it.
	namespaces []string
}

// parse reads the command line. It returns flag.ErrHelp after writing the help to stderr.
func parse(args []string, stderr io.Writer) (*options, error) {
	o := &options{Config: dedupproxy.Config{Table: &dedup.Table{}}}

	flags := flag.NewFlagSet("dedup-proxy", flag.ContinueOnError)
	version.AddFlag(flags)
	flags.SetOutput(stderr)
	o.addServerFlags(flags)
	o.addUpstreamFlags(flags)
	o.addTableFlags(flags)
	o.addPrincipalFlags(flags)

	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}

	return o, errors.Join(o.validate(), o.validatePrincipal(flags))
}

func (o *options) addServerFlags(f *flag.FlagSet) {
	f.StringVar(&o.listenAddress, "listen", "127.0.0.1:8080", "address to listen on; port 0 picks a free port")
	f.StringVar(&o.addressFile, "address-file", "", "file to write the proxy's URL to")
	f.StringVar(&o.tlsCert, "tls-cert", "", "certificate file for serving TLS; reloaded when it changes")
	f.StringVar(&o.tlsKey, "tls-key", "", "key file for --tls-cert")
	f.StringVar(&o.metricsAddress, "metrics-bind-address", disabledAddress,
		"address of /metrics, such as :9090; 0 for none")
	f.StringVar(&o.probeAddress, "health-probe-bind-address", disabledAddress,
		"address of /healthz, /readyz and /drained, such as :8081; 0 for none")
	f.TextVar(&o.logLevel, "log-level", slog.LevelInfo, "lowest level logged: debug, info, warn or error")
	f.DurationVar(&o.drainTimeout, "drain-timeout", 25*time.Second, "how long a shutdown waits for forwarded messages")
	f.DurationVar(&o.DrainTasks, "drain-tasks", 0,
		"for a sidecar: how long a shutdown first waits for the agent's tasks, while /drained blocks; 0 for no wait")
	f.Int64Var(&o.MaxRequest, "max-request-bytes", 12<<20, "maximum size of a request body")
	f.Int64Var(&o.MaxResponse, "max-response-bytes", 32<<20, "maximum size of a message's response or first event")
	f.Func("public-url", "the proxy's base URL in cards and redirects (default: the request's host)",
		parseBaseURL(func(u *url.URL) { o.PublicURL = u }))
}

func (o *options) addUpstreamFlags(f *flag.FlagSet) {
	f.Func("upstream", "the agent's base URL, such as http://127.0.0.1:8090; required",
		parseBaseURL(func(u *url.URL) { o.Upstream = u }))
	f.Func("agent-url", "another base URL that the agent uses in its card and redirects; repeatable",
		parseBaseURL(func(u *url.URL) { o.AgentURLs = append(o.AgentURLs, u) }))
	f.Func("rest-path", "path of the HTTP+JSON interface below --upstream; repeatable (default: from the card)",
		o.addRESTPath)
	f.StringVar(&o.upstreamCA, "upstream-ca", "", "CA file for the agent's certificate (default: the system's CAs)")
	f.DurationVar(&o.connectTimeout, "connect-timeout", 5*time.Second, "timeout for connecting to the agent")
	f.DurationVar(&o.SendTimeout, "send-timeout", time.Hour,
		"timeout for a message's response or first event, and for a stream after its client disconnects")
}

func (o *options) addTableFlags(f *flag.FlagSet) {
	f.StringVar(&o.store, "store", "", "the table: sqlite:PATH, postgres://… or memory; required, or --store-file")
	f.StringVar(&o.storeFile, "store-file", "", "file with the value of --store, such as a mounted Secret")
	f.DurationVar(&o.Table.Retention, "retention", dedup.DefaultRetention, "how long the table remembers a message")
	f.DurationVar(&o.Table.Lease, "lease", dedup.DefaultLease, "how long a crashed replica blocks its messages")
	f.StringVar((*string)(&o.Lookup), "lookup", "best-effort", "what ListTasks proves: authoritative, best-effort or none")
	f.DurationVar(&o.ConsistencyDelay, "consistency-delay", time.Minute,
		"longest time from sending a message until the agent lists its task")
}

func (o *options) addPrincipalFlags(f *flag.FlagSet) {
	f.StringVar(&o.principal, "principal", "", "identifies senders: jwt, mtls, header, credential or anonymous; required")
	f.StringVar(&o.issuer, "jwt-issuer", "", "jwt: issuer of the tokens")
	f.StringVar(&o.audience, "jwt-audience", "", "jwt: comma-separated audiences, or client_ids of tokens without aud")
	f.StringVar(&o.jwksURL, "jwks-url", "", "jwt: URL of the issuer's keys")
	f.StringVar(&o.jwksFile, "jwks-file", "", "jwt: file with the issuer's keys; reloaded when it changes")
	f.StringVar(&o.clientCA, "client-ca", "", "mtls: CA file for the clients' certificates")
	f.StringVar(&o.PrincipalHeader, "principal-header", "", "header: the header in which a trusted proxy names the sender")
	f.StringVar(&o.keyFile, "principal-key-file", "", "credential: file with a permanent key, shared by all replicas")
	f.Func("namespaces", "comma-separated namespaces whose RemoteAgents the operator may call for, or * for all; "+
		"repeatable (default: the pod's namespace, or all outside Kubernetes)", o.addNamespaces)
	f.Func("trusted-proxies", "comma-separated CIDRs that may set X-Forwarded-* and --principal-header",
		o.addTrustedProxies)
}

func (o *options) validate() error {
	lookups := []dedupproxy.Lookup{dedupproxy.LookupAuthoritative, dedupproxy.LookupBestEffort, dedupproxy.LookupNone}

	switch {
	case o.Upstream == nil:
		return errors.New("--upstream is required: the agent's base URL, such as http://127.0.0.1:8090")
	case !exactlyOneSet(o.store, o.storeFile):
		return errors.New("set either --store, such as sqlite:/var/lib/dedup/messages.db, or --store-file")
	case exactlyOneSet(o.tlsCert, o.tlsKey):
		return errors.New("--tls-cert and --tls-key must be set together")
	case min(o.Table.Retention, o.Table.Lease, o.SendTimeout, o.connectTimeout, o.drainTimeout) <= 0:
		return errors.New("--retention, --lease, --send-timeout, --connect-timeout and --drain-timeout must be positive")
	case o.Table.Retention < o.Table.Lease:
		return errors.New("--retention must not be shorter than --lease")
	case min(o.ConsistencyDelay, o.DrainTasks) < 0:
		return errors.New("--consistency-delay and --drain-tasks must not be negative")
	case min(o.MaxRequest, o.MaxResponse) <= 0:
		return errors.New("--max-request-bytes and --max-response-bytes must be positive")
	case !slices.Contains(lookups, o.Lookup):
		return fmt.Errorf("--lookup must be one of %v", lookups)
	}
	return nil
}

// principalFlags maps each kind of principal to the flags that only it uses.
var principalFlags = map[string][]string{
	"jwt":        {"jwt-issuer", "jwt-audience", "jwks-url", "jwks-file"},
	"mtls":       {"client-ca"},
	"header":     {"principal-header"},
	"credential": {"principal-key-file"},
	"anonymous":  {},
}

func (o *options) validatePrincipal(flags *flag.FlagSet) error {
	for kind, names := range principalFlags {
		for _, name := range names {
			isSet := flags.Lookup(name).Value.String() != ""
			if isSet && kind != o.principal {
				return fmt.Errorf("--%s needs --principal=%s", name, kind)
			}

			required := kind == o.principal && !strings.HasPrefix(name, "jwks-") // the JWKS flags are alternatives
			if required && !isSet {
				return fmt.Errorf("--principal=%s needs --%s", kind, name)
			}
		}
	}

	switch {
	case principalFlags[o.principal] == nil:
		return errors.New("--principal must be jwt, mtls, header, credential, or anonymous if all senders may share tasks")
	case o.principal == "jwt" && !exactlyOneSet(o.jwksURL, o.jwksFile):
		return errors.New("--principal=jwt needs either --jwks-url or --jwks-file")
	case o.principal == "mtls" && o.tlsCert == "":
		return errors.New("--principal=mtls needs --tls-cert and --tls-key")
	case o.principal == "header" && o.TrustedProxies == nil:
		return errors.New("--principal=header needs --trusted-proxies, or any client could set the header")
	}
	return nil
}

func exactlyOneSet(a, b string) bool { return (a == "") != (b == "") }

// parseBaseURL returns a flag parser that passes a valid base URL, without trailing slashes, to set.
func parseBaseURL(set func(*url.URL)) func(string) error {
	return func(s string) error {
		u, err := url.Parse(strings.TrimRight(s, "/"))
		if err != nil || !isPlainHTTPURL(u) || strings.ContainsAny(s, "?#") {
			return errors.New("must be an absolute http or https URL without credentials, query or fragment")
		}

		set(u)
		return nil
	}
}

// isPlainHTTPURL reports whether u is an absolute HTTP or HTTPS URL without credentials.
func isPlainHTTPURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && u.User == nil
}

func (o *options) addRESTPath(path string) error {
	o.RESTPaths = append(o.RESTPaths, path)
	return nil
}

func (o *options) addTrustedProxies(list string) error {
	for cidr := range strings.SplitSeq(list, ",") {
		prefix, err := netip.ParsePrefix(strings.TrimSpace(cidr))
		if err != nil {
			return fmt.Errorf("must be comma-separated CIDRs, such as 10.0.0.0/8,::1/128: %w", err)
		}
		o.TrustedProxies = append(o.TrustedProxies, prefix)
	}
	return nil
}
