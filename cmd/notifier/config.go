// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/argoproj/notifications-engine/pkg/services"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// config is the configuration file that the Helm chart renders from its values.
type config struct {
	// Services holds the options of notifications-engine services, keyed by TYPE or TYPE.NAME.
	Services map[string]map[string]any `json:"services"`
	// Templates overrides the default templates. It uses the same keys as Services.
	Templates map[string]services.Notification `json:"templates"`
	// Subscriptions specifies who receives which events.
	Subscriptions []subscription `json:"subscriptions"`
	// Namespaces lists the namespaces to watch. If it is empty, all are watched.
	Namespaces []string `json:"namespaces"`
	// UIURL is the base URL for links to the web UI.
	UIURL string `json:"uiURL"`
	// State names the ConfigMap that holds the notifier's persistent state.
	State types.NamespacedName `json:"state"`

	// senders holds the Services by name.
	senders map[string]*sender
	// selectors maps each subscription's selector to its parsed form.
	selectors map[string]labels.Selector
}

// subscription sends matching events to its recipients. An empty filter matches everything.
type subscription struct {
	// Recipients have the form SERVICE or SERVICE:ADDRESS.
	Recipients []string  `json:"recipients"`
	Triggers   []trigger `json:"triggers"`
	Namespaces []string  `json:"namespaces"`
	// Selector is a label selector for Delegations, in kubectl syntax.
	Selector string `json:"selector"`
}

// readConfig loads the configuration, and validates what the chart's schema can't. Errors name the Helm value to fix.
func readConfig(path, secretDir string) (*config, error) {
	text, err := textutil.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--config: %w", err)
	}

	c := &config{senders: map[string]*sender{}, selectors: map[string]labels.Selector{}}
	if err := yaml.UnmarshalStrict(text, c); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	for key := range c.Services {
		if err := c.addSender(key, secretDir); err != nil {
			return nil, fmt.Errorf("notifier.services.%s: %w", key, err)
		}
	}

	for key := range c.Templates {
		if _, ok := c.Services[key]; !ok {
			return nil, fmt.Errorf("notifier.templates.%s: use a key of notifier.services", key)
		}
	}

	for i, s := range c.Subscriptions {
		if err := c.validateSubscription(s); err != nil {
			return nil, fmt.Errorf("notifier.subscriptions[%d].%w", i, err)
		}

		selector, err := labels.Parse(s.Selector)
		if err != nil {
			return nil, fmt.Errorf("notifier.subscriptions[%d].selector: %w", i, err)
		}
		c.selectors[s.Selector] = selector
	}

	return c, nil
}

func (c *config) addSender(key, secretDir string) error {
	serviceType, name, hasName := strings.Cut(key, ".")
	if !hasName {
		name = serviceType
	}
	if c.senders[name] != nil {
		return fmt.Errorf("another service is also named %s; rename one", name)
	}

	s, err := newSender(serviceType, name, secretDir)
	if err != nil {
		return err
	}
	s.mergeOptions(c.Services[key])

	if template, ok := c.Templates[key]; ok {
		s.Template = template
	} else if s.Options["html"] == true {
		return errors.New("the default template is plain text; remove html, or add a template that escapes .text")
	}

	c.senders[name] = s
	return s.validate()
}

func (c *config) validateSubscription(s subscription) error {
	for _, recipient := range s.Recipients {
		name, _, _ := strings.Cut(recipient, ":")
		if c.senders[name] == nil {
			return fmt.Errorf("recipients: no service is named %q; use one of %q", name, slices.Sorted(maps.Keys(c.senders)))
		}
	}

	for _, namespace := range s.Namespaces {
		watched := len(c.Namespaces) == 0 || slices.Contains(c.Namespaces, namespace)
		if !watched {
			return fmt.Errorf("namespaces: %s isn't watched; add it to the chart's namespaces value", namespace)
		}
	}

	return nil
}

// awaitService blocks while the recipient's service is paused, or until ctx is canceled.
func (c *config) awaitService(ctx context.Context, recipient string) error {
	name, _, _ := strings.Cut(recipient, ":")
	return c.senders[name].pause.wait(ctx)
}

// send makes one attempt to notify a recipient.
func (c *config) send(recipient string, variables map[string]any) error {
	name, address, _ := strings.Cut(recipient, ":")
	return c.senders[name].send(address, variables)
}

func orDefault[T any](list []T, defaults ...T) []T {
	if len(list) == 0 {
		return defaults
	}
	return list
}
