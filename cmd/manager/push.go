// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/delegation-dev/delegation-operator/controllers"
	"github.com/delegation-dev/delegation-operator/internal/metrics"
	"github.com/delegation-dev/delegation-operator/internal/polls"
	"github.com/delegation-dev/delegation-operator/internal/push"
)

type pushOptions struct{ address, url, certDir, keyFile, keyNamespace string }

func (o *pushOptions) bind(f *flag.FlagSet) {
	f.StringVar(&o.address, "push-bind-address", "0", "Address for push notifications, such as :8444; 0 for none.")
	f.StringVar(&o.url, "push-url", "", "URL of --push-bind-address for agents, such as https://push.example.com/a2a.")
	f.StringVar(&o.certDir, "push-cert-dir", "",
		"Directory with tls.crt and tls.key for --push-bind-address, reloaded when they change; plain HTTP if empty.")
	f.StringVar(&o.keyFile, "push-key-file", "", "File with the key of the push tokens: at least 32 bytes, the same "+
		"for all replicas. If empty, the manager reads or creates the Secret "+controllers.PushKeySecret+".")
	f.StringVar(&o.keyNamespace, "push-key-namespace", "",
		"Namespace of the Secret with the push key. If empty, --leader-election-namespace, or else the pod's.")
}

// addPushServer adds the receiver of push notifications to the manager. It returns nil if pushes are off.
func (o *options) addPushServer(
	ctx context.Context, mgr manager.Manager, direct client.Client, planner *polls.Planner,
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
	pushes := &controllers.Pushes{
		Client: mgr.GetClient(), Live: mgr.GetAPIReader(), Polls: planner, Elected: mgr.Elected(),
		AllowRelay: push.NewLimiter(push.Pace{PerSecond: 1, Burst: 5}, push.Pace{PerSecond: 50, Burst: 200}),
	}
	allow := push.NewLimiter(push.Pace{PerSecond: 20, Burst: 40}, push.Pace{PerSecond: 1000, Burst: 2000})
	return offer, mgr.Add(&push.Server{
		Address: o.push.address, CertDir: o.push.certDir, Log: ctrl.Log.WithName("push"),
		Handler: promhttp.InstrumentHandlerCounter(metrics.Pushes, push.NewReceiver(tokens, allow, pushes.Trigger)),
	})
}

func (o *options) readPushKey(ctx context.Context, c client.Client) ([]byte, error) {
	if o.push.keyFile != "" {
		return os.ReadFile(o.push.keyFile)
	}
	ofPod, _ := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace") // missing outside a pod
	namespace := cmp.Or(o.push.keyNamespace, o.leaderElectNamespace, strings.TrimSpace(string(ofPod)))
	if namespace == "" {
		return nil, errors.New("the manager runs outside a pod: set --push-key-namespace or --push-key-file")
	}
	return controllers.PushKey(ctx, c, namespace)
}
