// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"flag"
	"strings"

	"github.com/delegation-dev/delegation-operator/controllers/delegation"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// disabledAddress is the bind address that turns a server off.
const disabledAddress = "0"

// Options holds the manager's flags. Their help texts document the fields.
type Options struct {
	leaderElect          bool
	leaderElectNamespace string
	namespaces           string
	probeAddress         string
	pprofAddress         string
	maxStreams           int
	eventQPS             int

	metrics metricsOptions
	push    pushOptions
	egress  egress.PolicyConfig
	bucket  results.BucketConfig
}

// Bind registers the flags and sets the options to their defaults.
func (o *Options) Bind(f *flag.FlagSet) {
	f.BoolVar(&o.leaderElect, "leader-elect", false,
		"Enable leader election. Safety doesn't depend on it.")
	f.StringVar(&o.leaderElectNamespace, "leader-election-namespace", "",
		"Namespace of the Lease. Defaults to the pod's.")
	f.StringVar(&o.namespaces, "namespaces", "",
		"Comma-separated namespaces to watch. Defaults to all.")
	f.StringVar(&o.probeAddress, "health-probe-bind-address", ":8081",
		"Address of /healthz and /readyz; 0 to disable.")
	f.StringVar(&o.pprofAddress, "pprof-bind-address", "",
		"Address of /debug/pprof/; none if empty. It has no authentication: use loopback, such as 127.0.0.1:6060.")
	f.IntVar(&o.eventQPS, "event-qps", 10,
		"Maximum Events per second of each type (Normal, Warning). The rest are dropped.")
	f.IntVar(&o.maxStreams, "max-streams", 1000,
		"Maximum task update streams across all agents; 0 to disable. Tasks without a stream are polled more often.")

	o.bindMetrics(f)
	o.bindPush(f)
	o.bindEgress(f)
	o.bucket.Bind(f)
}

func (o *Options) bindMetrics(f *flag.FlagSet) {
	f.StringVar(&o.metrics.address, "metrics-bind-address", disabledAddress,
		"Address of /metrics, such as :8443; 0 to disable.")
	f.BoolVar(&o.metrics.secure, "metrics-secure", true,
		"Serve metrics over HTTPS, to clients that RBAC allows to get /metrics. false needs a loopback address.")
	f.StringVar(&o.metrics.certDir, "metrics-cert-dir", "",
		"Directory with tls.crt and tls.key for the metrics, reloaded when they change; self-signed if empty.")
}

func (o *Options) bindPush(f *flag.FlagSet) {
	f.StringVar(&o.push.address, "push-bind-address", disabledAddress,
		"Address for push notifications, such as :8444; 0 to disable.")
	f.StringVar(&o.push.url, "push-url", "",
		"URL of --push-bind-address for agents, such as https://push.example.com/a2a.")
	f.StringVar(&o.push.certDir, "push-cert-dir", "",
		"Directory with tls.crt and tls.key for --push-bind-address, reloaded when they change; plain HTTP if empty.")
	f.StringVar(&o.push.keyFile, "push-key-file", "",
		"File with the key of the push tokens: at least 32 bytes, the same "+
			"for all replicas. If empty, the manager reads or creates the Secret "+delegation.PushKeySecret+".")
	f.StringVar(&o.push.keyNamespace, "push-key-namespace", "",
		"Namespace of the Secret with the push key. If empty, --leader-election-namespace, or else the pod's.")
}

func (o *Options) bindEgress(f *flag.FlagSet) {
	f.Func("egress-allow",
		"CIDR, IP address, host name or wildcard such as *.example.com that the manager may "+
			"connect to. Overrides --egress-deny and the default deny list (loopback, link-local, metadata "+
			"services, multicast and unspecified addresses). The most specific entry wins. "+
			"Comma-separated or repeated.",
		appendTo(&o.egress.Allow))
	f.Func("egress-deny",
		"Destinations to deny, in the format of --egress-allow. 0.0.0.0/0,::/0 denies all that aren't allowed.",
		appendTo(&o.egress.Deny))
	f.StringVar(&o.egress.Proxy.URL, "egress-proxy", "",
		"HTTP proxy for agents, cards, token endpoints and keys, such "+
			"as http://proxy.example.com:3128; none if empty. HTTPS_PROXY in the environment doesn't apply to them.")
	f.Func("egress-proxy-exceptions",
		"Hosts to connect to without --egress-proxy, written as in NO_PROXY, such as "+
			".svc,.cluster.local,10.0.0.0/8. Comma-separated or repeated.",
		appendTo(&o.egress.Proxy.Exceptions))
	f.StringVar(&o.egress.Proxy.CredentialsDir, "egress-proxy-credentials-dir", "",
		"Directory with the files username and password for --egress-proxy, reloaded when they change.")
}

// appendTo returns the handler for a flag that may be repeated.
func appendTo(values *[]string) func(string) error {
	return func(value string) error {
		*values = append(*values, value)
		return nil
	}
}

// namespaceList returns the namespaces to work in. An empty list means all namespaces.
func (o *Options) namespaceList() []string {
	return strings.FieldsFunc(o.namespaces, func(r rune) bool { return r == ',' || r == ' ' })
}

func isEnabled(bindAddress string) bool {
	return bindAddress != "" && bindAddress != disabledAddress
}
