// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/controllers/delegation"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

// podNamespaceFile holds the pod's namespace. It doesn't exist outside a pod.
const podNamespaceFile = "/var/run/secrets/kubernetes.io/serviceaccount/namespace"

// pushOptions holds the --push-* flags.
type pushOptions struct {
	address      string
	url          string
	certDir      string
	keyFile      string
	keyNamespace string
}

// addPushServer adds the push notification receiver to the manager. It returns nil if push notifications are disabled.
func (o *Options) addPushServer(
	ctx context.Context, mgr ctrl.Manager, uncached client.Client, planner *polls.Planner,
) (push.Offer, error) {
	hasAddress := isEnabled(o.push.address)
	hasURL := o.push.url != ""
	if hasAddress != hasURL {
		return nil, errors.New("set both --push-bind-address and --push-url, such as :8444 and https://push.example.com/a2a")
	}
	if !hasAddress {
		return nil, nil
	}

	key, err := o.loadPushKey(ctx, uncached)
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
	err = mgr.Add(&push.Server{
		Address: o.push.address,
		CertDir: o.push.certDir,
		Log:     ctrl.Log.WithName("push"),
		Handler: promhttp.InstrumentHandlerCounter(telemetry.Pushes, push.NewReceiver(tokens, pushes.Trigger)),
	})
	if err != nil {
		return nil, err
	}

	return offer, nil
}

// loadPushKey reads the key that signs push tokens from --push-key-file, or else from its Secret.
func (o *Options) loadPushKey(ctx context.Context, c client.Client) ([]byte, error) {
	if o.push.keyFile != "" {
		return os.ReadFile(o.push.keyFile)
	}

	podNamespace, _ := os.ReadFile(podNamespaceFile)
	namespace := cmp.Or(o.push.keyNamespace, o.leaderElectNamespace, strings.TrimSpace(string(podNamespace)))
	if namespace == "" {
		return nil, errors.New("the manager runs outside a pod: set --push-key-namespace or --push-key-file")
	}

	return delegation.EnsurePushKey(ctx, c, namespace)
}
