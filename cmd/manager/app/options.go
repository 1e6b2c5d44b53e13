// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/metrics/filters"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/delegation-dev/delegation-operator/controllers/delegation"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

// Options are the flags of the manager.
type Options struct {
	leaderElect          bool
	leaderElectNamespace string
	namespaces           string
	probes, pprof        string
	maxStreams, eventQPS int
	metrics              metricsOptions
	push                 pushOptions
	egress               egress.PolicyConfig
	bucket               results.BucketConfig
}

type pushOptions struct{ address, url, certDir, keyFile, keyNamespace string }

// Bind adds the flags to a set, and gives the options their defaults.
func (o *Options) Bind(f *flag.FlagSet) {
	f.BoolVar(&o.leaderElect, "leader-elect", false, "Let only one replica work. Safety doesn't depend on it.")
	f.StringVar(&o.leaderElectNamespace, "leader-election-namespace", "", "Namespace of the lease; the pod's if empty.")
	f.StringVar(&o.namespaces, "namespaces", "", "Namespaces to work in, separated by commas; all if empty.")
	f.StringVar(&o.probes, "health-probe-bind-address", ":8081", "Address of /healthz and /readyz; 0 for none.")
	f.StringVar(&o.pprof, "pprof-bind-address", "",
		"Address of /debug/pprof/; none if empty. It has no authentication: use loopback, such as 127.0.0.1:6060.")
	f.IntVar(&o.eventQPS, "event-qps", 10, "Events per second of each type, Normal and Warning. More are dropped.")
	f.IntVar(&o.maxStreams, "max-streams", 1000,
		"Open streams of task updates, to all agents; 0 for none. Tasks without a stream are polled more often.")
	f.StringVar(&o.metrics.address, "metrics-bind-address", "0", "Address of /metrics, such as :8443; 0 for none.")
	f.BoolVar(&o.metrics.isSecure, "metrics-secure", true,
		"Serve metrics over HTTPS, to clients that RBAC allows to get /metrics. false needs a loopback address.")
	f.StringVar(&o.metrics.certDir, "metrics-cert-dir", "",
		"Directory with tls.crt and tls.key for the metrics, reloaded when they change; self-signed if empty.")
	f.StringVar(&o.push.address, "push-bind-address", "0", "Address for push notifications, such as :8444; 0 for none.")
	f.StringVar(&o.push.url, "push-url", "",
		"URL of --push-bind-address for agents, such as https://push.example.com/a2a.")
	f.StringVar(&o.push.certDir, "push-cert-dir", "",
		"Directory with tls.crt and tls.key for --push-bind-address, reloaded when they change; plain HTTP if empty.")
	f.StringVar(&o.push.keyFile, "push-key-file", "", "File with the key of the push tokens: at least 32 bytes, the same "+
		"for all replicas. If empty, the manager reads or creates the Secret "+delegation.PushKeySecret+".")
	f.StringVar(&o.push.keyNamespace, "push-key-namespace", "",
		"Namespace of the Secret with the push key. If empty, --leader-election-namespace, or else the pod's.")
	f.Func("egress-allow", "CIDR, IP address, host name or wildcard such as *.example.com that agents may be at: "+
		"an exception to what is denied by default, which is loopback, link-local, metadata services, multicast and "+
		"unspecified addresses, or to --egress-deny. The most specific entry decides. "+
		"Separated by commas, or the flag repeated.", appendTo(&o.egress.Allow))
	f.Func("egress-deny", "The same, for where agents may not be; 0.0.0.0/0,::/0 for everywhere but --egress-allow.",
		appendTo(&o.egress.Deny))
	f.StringVar(&o.egress.Proxy.URL, "egress-proxy", "", "HTTP proxy for agents, cards, token endpoints and keys, such "+
		"as http://proxy.example.com:3128; none if empty. HTTPS_PROXY in the environment doesn't apply to them.")
	f.Func("egress-proxy-exceptions", "Hosts to connect to without --egress-proxy, written as in NO_PROXY, such as "+
		".svc,.cluster.local,10.0.0.0/8. Separated by commas, or the flag repeated.", appendTo(&o.egress.Proxy.Exceptions))
	f.StringVar(&o.egress.Proxy.CredentialsDir, "egress-proxy-credentials-dir", "",
		"Directory with the files username and password for --egress-proxy, reloaded when they change.")
	o.bucket.Bind(f)
}

func appendTo(values *[]string) func(string) error {
	return func(value string) error {
		*values = append(*values, value)
		return nil
	}
}

// namespaceList returns the namespaces to work in; none for all.
func (o *Options) namespaceList() []string {
	return strings.FieldsFunc(o.namespaces, func(r rune) bool { return r == ',' || r == ' ' })
}

type metricsOptions struct {
	address, certDir string
	isSecure         bool
}

var errPlainMetrics = errors.New("--metrics-secure=false needs a loopback address: " +
	"set --metrics-bind-address=127.0.0.1:8080, or remove --metrics-secure")

func (o *metricsOptions) server() (server.Options, error) {
	switch {
	case o.address == "" || o.address == "0":
		return server.Options{BindAddress: "0"}, nil
	case !o.isSecure: // a host name isn't accepted, since its address may change
		if host, _, _ := net.SplitHostPort(o.address); !net.ParseIP(host).IsLoopback() {
			return server.Options{}, errPlainMetrics
		}
		return server.Options{BindAddress: o.address}, nil
	case o.certDir != "": // the library would silently replace a missing certificate with its own
		_, err := tls.LoadX509KeyPair(filepath.Join(o.certDir, "tls.crt"), filepath.Join(o.certDir, "tls.key"))
		if err != nil {
			return server.Options{}, fmt.Errorf("--metrics-cert-dir: %w", err)
		}
	}
	return server.Options{
		BindAddress: o.address, SecureServing: true, CertDir: o.certDir,
		FilterProvider: filters.WithAuthenticationAndAuthorization,
	}, nil
}

// addPushServer adds the receiver of push notifications to the manager. It returns nil if pushes are off.
func (o *Options) addPushServer(
	ctx context.Context, mgr ctrl.Manager, direct client.Client, planner *polls.Planner,
) (push.Offer, error) {
	switch hasAddress, hasURL := o.push.address != "" && o.push.address != "0", o.push.url != ""; {
	case hasAddress != hasURL:
		return nil, errors.New("set both --push-bind-address and --push-url, such as :8444 and https://push.example.com/a2a")
	case !hasAddress:
		return nil, nil
	}
	key, err := o.readPushKey(ctx, direct)
	if err != nil {
		return nil, fmt.Errorf("reading the push key from --push-key-file or its Secret: %w", err)
	}
	tokens, err := push.NewTokens(key)
	if err != nil {
		return nil, fmt.Errorf("--push-key-file %s: %w", o.push.keyFile, err)
	}
	offer, err := push.NewOffer(o.push.url, tokens)
	if err != nil {
		return nil, fmt.Errorf("--push-url: %w", err)
	}
	pushes := &delegation.Pushes{Client: mgr.GetClient(), Polls: planner, Elected: mgr.Elected()}
	return offer, mgr.Add(&push.Server{
		Address: o.push.address, CertDir: o.push.certDir, Log: ctrl.Log.WithName("push"),
		Handler: promhttp.InstrumentHandlerCounter(telemetry.Pushes, push.NewReceiver(tokens, pushes.Trigger)),
	})
}

func (o *Options) readPushKey(ctx context.Context, c client.Client) ([]byte, error) {
	if o.push.keyFile != "" {
		return os.ReadFile(o.push.keyFile)
	}
	ofPod, _ := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace") // missing outside a pod
	namespace := cmp.Or(o.push.keyNamespace, o.leaderElectNamespace, strings.TrimSpace(string(ofPod)))
	if namespace == "" {
		return nil, errors.New("the manager runs outside a pod: set --push-key-namespace or --push-key-file")
	}
	return delegation.EnsurePushKey(ctx, c, namespace)
}
