// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/PagerDuty/go-pagerduty"
	"github.com/argoproj/notifications-engine/pkg/services"
)

const pagerDutyURL = "https://events.pagerduty.com/v2/enqueue"

// pagerDuty replaces the engine's pagerdutyv2 service, with the same options. That of notifications-engine v0.5.0 sets
// no dedup_key, so each repeated delivery would open another alert.
type pagerDuty struct {
	services.PagerdutyV2Options

	// notificationID is the event's dedup_key.
	notificationID string
}

// Send triggers an alert through the Events API v2.
func (p *pagerDuty) Send(n services.Notification, to services.Destination) error {
	ctx, cancel := context.WithTimeout(context.Background(), sendTimeout)
	defer cancel()

	body, err := p.encodeEvent(n.PagerdutyV2, to.Recipient)
	if err != nil {
		return err
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, pagerDutyURL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")

	response, err := httpClient{}.Do(request)
	if err != nil {
		return err
	}

	responseBody := readBody(response)
	if response.StatusCode != http.StatusAccepted {
		return newRefusal(response, responseBody)
	}
	return nil
}

func (p *pagerDuty) encodeEvent(n *services.PagerDutyV2Notification, address string) ([]byte, error) {
	routingKey, ok := p.ServiceKeys[address]
	if !ok {
		return nil, fmt.Errorf("the service has no key for %q; add it to serviceKeys", address)
	}
	if n == nil {
		return nil, errors.New("the template has no pagerdutyv2 section; add one")
	}

	return json.Marshal(pagerduty.V2Event{
		RoutingKey: routingKey,
		Action:     "trigger",
		DedupKey:   p.notificationID,
		Client:     "delegation-operator",
		ClientURL:  n.URL,
		Payload: &pagerduty.V2Payload{
			Summary:   n.Summary,
			Severity:  n.Severity,
			Source:    n.Source,
			Component: n.Component,
			Group:     n.Group,
			Class:     n.Class,
		},
	})
}
