// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/argoproj/notifications-engine/pkg/api"
	"github.com/argoproj/notifications-engine/pkg/services"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"
)

const sendTimeout = time.Minute

//go:embed defaults.yaml
var defaultsYAML []byte

var (
	// secretKeyPattern is the engine's syntax for a key of the Secret.
	secretKeyPattern = regexp.MustCompile(`\$[\w-]+`)
	// requestPattern matches what the engine's errors repeat of a request: its body and its URL.
	requestPattern = regexp.MustCompile(`(?s)to \{.*\} has |https?://[^\s"]+`)
)

// config is what the chart makes of its values.
type config struct {
	// Services are the options of the engine's services, by TYPE or TYPE.NAME.
	Services map[string]map[string]any `json:"services"`
	// Templates replace the default ones. They have the keys of Services.
	Templates     map[string]services.Notification `json:"templates"`
	Subscriptions []subscription                   `json:"subscriptions"`
	// Namespaces are watched; all if empty.
	Namespaces []string `json:"namespaces"`
	UIURL      string   `json:"uiURL"`
	// State names the ConfigMap that says since when each route exists, and has the key that signs the records.
	State types.NamespacedName `json:"state"`

	// senders are the Services by name.
	senders map[string]*sender
	// selectors are the parsed selectors of the Subscriptions, by their text.
	selectors map[string]labels.Selector
}

type subscription struct {
	// Recipients are SERVICE or SERVICE:ADDRESS.
	Recipients []string `json:"recipients"`
	// Triggers and Namespaces mean all if empty.
	Triggers   []trigger `json:"triggers"`
	Namespaces []string  `json:"namespaces"`
	// Selector is a label selector for Delegations, in the syntax of kubectl and the engine. It means all if empty.
	Selector string `json:"selector"`
}

func readConfig(path, secretDir string) (*config, error) {
	text, err := os.ReadFile(path)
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
		if err := c.checkSubscription(s); err != nil {
			return nil, fmt.Errorf("notifier.subscriptions[%d].%w", i, err)
		}
		if c.selectors[s.Selector], err = labels.Parse(s.Selector); err != nil {
			return nil, fmt.Errorf("notifier.subscriptions[%d].selector: %w", i, err)
		}
	}
	return c, nil
}

// checkSubscription checks what the chart's schema can't.
func (c *config) checkSubscription(s subscription) error {
	for _, recipient := range s.Recipients {
		if name, _, _ := strings.Cut(recipient, ":"); c.senders[name] == nil {
			return fmt.Errorf("recipients: no service is named %q; use one of %q", name, slices.Sorted(maps.Keys(c.senders)))
		}
	}
	for _, namespace := range s.Namespaces {
		if len(c.Namespaces) > 0 && !slices.Contains(c.Namespaces, namespace) {
			return fmt.Errorf("namespaces: %s isn't watched; add it to the value namespaces", namespace)
		}
	}
	return nil
}

// sender is one service of the engine, with its template.
type sender struct {
	Type     string                `json:"type"`
	Options  map[string]any        `json:"options"`
	Template services.Notification `json:"template"`

	name, secretDir string
}

// addSender merges a service's configuration into the defaults of its type.
func (c *config) addSender(key, secretDir string) error {
	kind, name, hasName := strings.Cut(key, ".")
	if !hasName {
		name = kind
	}
	if c.senders[name] != nil {
		return fmt.Errorf("another service is also named %s; rename one", name)
	}
	var defaults map[string]*sender
	if err := yaml.UnmarshalStrict(defaultsYAML, &defaults); err != nil {
		return err
	}
	s := defaults[kind]
	if s == nil {
		s = defaults["other"]
		s.Type = kind
	}
	s.name, s.secretDir = name, secretDir
	defaultHeaders, _ := s.Options["headers"].([]any)
	maps.Copy(s.Options, c.Services[key])
	if headers, ok := c.Services[key]["headers"].([]any); ok {
		s.Options["headers"] = slices.Concat(defaultHeaders, headers)
	}

	switch template, hasTemplate := c.Templates[key]; {
	case s.Type == "webhook" && s.Options["url"] == nil:
		return errors.New("set url")
	case s.Type == "newrelic":
		return errors.New("this type counts a refused notification as sent; use the type webhook")
	case hasTemplate:
		s.Template = template
	case s.Options["html"] == true:
		return errors.New("the default template is plain text; remove html, or add a template that escapes .text")
	case s.Type == "webhook":
		s.Template.Webhook = services.WebhookNotifications{name: s.Template.Webhook["NAME"]}
	}
	c.senders[name] = s
	_, err := s.newEngine()
	return err
}

// newEngine reads the Secret each time, so that a new token needs no restart.
func (s *sender) newEngine() (api.API, error) {
	options, err := json.Marshal(s.Options)
	if err != nil {
		return nil, err
	}
	secret := &corev1.Secret{Data: map[string][]byte{}}
	for _, reference := range secretKeyPattern.FindAllString(string(options), -1) {
		key := reference[1:]
		value, err := os.ReadFile(filepath.Join(s.secretDir, key))
		if err != nil {
			return nil, fmt.Errorf("add the key %s to the Secret that notifier.secret names: %w", key, err)
		}
		secret.Data[key] = []byte(strings.TrimRight(string(value), "\r\n"))
	}
	settings := &corev1.ConfigMap{Data: map[string]string{"service." + s.Type + "." + s.name: string(options)}}
	parsed, err := api.ParseConfig(settings, secret)
	if err != nil {
		return nil, err
	}
	if s.Type == "webhook" {
		parsed.Services[s.name] = func() (services.NotificationService, error) { return newWebhook(options, secret.Data) }
	}
	parsed.Templates[s.name] = s.Template
	return api.NewAPI(*parsed, func(variables map[string]any, _ services.Destination) map[string]any { return variables })
}

// send makes one attempt to notify a recipient. Its error has neither the URL nor the body of the request.
func (c *config) send(recipient string, variables map[string]any) error {
	name, address, _ := strings.Cut(recipient, ":")
	engine, err := c.senders[name].newEngine()
	if err != nil {
		return err
	}
	// The engine has no timeout and takes no context. A call that hangs is left behind until its connection ends.
	done := make(chan error, 1)
	go func() {
		done <- engine.Send(variables, []string{name}, services.Destination{Service: name, Recipient: address})
	}()
	select {
	case err := <-done:
		if err != nil {
			return errors.New(requestPattern.ReplaceAllString(err.Error(), ""))
		}
		return nil
	case <-time.After(sendTimeout):
		return fmt.Errorf("no response within %s", sendTimeout)
	}
}
