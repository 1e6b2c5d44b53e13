// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// signingKeyName is the key in the state ConfigMap that holds the signing key.
const signingKeyName = "signing-key"

// route is one combination of a subscription's recipients, triggers and namespaces.
type route struct {
	recipient string
	trigger   trigger
	namespace string
	selector  string
}

// state is what the notifier persists in its ConfigMap.
type state struct {
	// since holds the time when each route was first configured. It separates history, which a new recipient doesn't
	// want, from events that happened while the notifier was down.
	since map[route]time.Time
	// signingKey signs record entries. Otherwise, anyone who can edit a Delegation could suppress its notifications.
	signingKey []byte
}

// isSubscribed reports whether a recipient receives an event. An event that predates the subscription is only sent if
// the Delegation is still waiting for the user.
func (n *notifier) isSubscribed(recipient string, d *v1alpha1.Delegation, e event) bool {
	for text, selector := range n.config.selectors {
		for _, namespace := range []string{d.Namespace, metav1.NamespaceAll} {
			since, ok := n.since[route{recipient, e.trigger, namespace, text}]
			if !ok {
				continue
			}

			relevant := e.waiting || !e.time.Before(since)
			if relevant && selector.Matches(labels.Set(d.Labels)) {
				return true
			}
		}
	}
	return false
}

// syncState updates the ConfigMap to match the configured routes, and returns the resulting state.
func syncState(ctx context.Context, cluster *rest.Config, c *config) (state, error) {
	core, err := corev1client.NewForConfig(cluster)
	if err != nil {
		return state{}, err
	}

	configMaps := core.ConfigMaps(c.State.Namespace)
	configMap, err := configMaps.Get(ctx, c.State.Name, metav1.GetOptions{})
	if err != nil {
		return state{}, err
	}

	if len(configMap.BinaryData[signingKeyName]) == 0 {
		configMap.BinaryData = map[string][]byte{signingKeyName: []byte(rand.Text())}
	}

	since := map[route]time.Time{}
	data := map[string]string{}
	for _, r := range expandRoutes(c.Subscriptions) {
		key := hashKey(r.recipient, string(r.trigger), r.namespace, r.selector)
		start, err := time.Parse(time.RFC3339, configMap.Data[key])
		if err != nil { // the route is new
			start = time.Now().UTC().Truncate(time.Second)
		}

		since[r] = start
		data[key] = start.Format(time.RFC3339)
	}

	configMap.Data = data
	if _, err := configMaps.Update(ctx, configMap, metav1.UpdateOptions{}); err != nil {
		return state{}, err
	}

	return state{since: since, signingKey: configMap.BinaryData[signingKeyName]}, nil
}

func expandRoutes(subscriptions []subscription) []route {
	var routes []route
	for _, s := range subscriptions {
		for _, recipient := range s.Recipients {
			for _, t := range orDefault(s.Triggers, allTriggers...) {
				for _, namespace := range orDefault(s.Namespaces, metav1.NamespaceAll) {
					routes = append(routes, route{recipient, t, namespace, s.Selector})
				}
			}
		}
	}
	return routes
}
