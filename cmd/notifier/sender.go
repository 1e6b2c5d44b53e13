// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/argoproj/notifications-engine/pkg/api"
	"github.com/argoproj/notifications-engine/pkg/services"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

//go:embed defaults.yaml
var defaultsYAML []byte

var (
	// secretKeyPattern matches the engine's references to Secret keys, such as $token.
	secretKeyPattern = regexp.MustCompile(`\$[\w-]+`)
	// requestPattern matches the request bodies and URLs that the engine quotes in its errors.
	requestPattern = regexp.MustCompile(`(?s)to \{.*\} has |https?://[^\s"]+`)
)

// sender is a notifications-engine service together with its template.
type sender struct {
	Type     string                `json:"type"`
	Options  map[string]any        `json:"options"`
	Template services.Notification `json:"template"`

	name      string
	secretDir string
	pause     pause
}

// newSender returns a sender with the default options and template for a service type.
func newSender(serviceType, name, secretDir string) (*sender, error) {
	var defaults map[string]*sender
	if err := yaml.UnmarshalStrict(defaultsYAML, &defaults); err != nil {
		return nil, err
	}

	s := defaults[serviceType]
	if s == nil {
		s = defaults["other"]
		s.Type = serviceType
	}
	s.name = name
	s.secretDir = secretDir

	// Webhook templates are keyed by service name, for which the defaults have a placeholder.
	if s.Type == "webhook" {
		s.Template.Webhook = services.WebhookNotifications{name: s.Template.Webhook["NAME"]}
	}
	return s, nil
}

// mergeOptions overrides the default options, except that headers are appended.
func (s *sender) mergeOptions(options map[string]any) {
	defaultHeaders, _ := s.Options["headers"].([]any)
	maps.Copy(s.Options, options)

	if headers, ok := options["headers"].([]any); ok {
		s.Options["headers"] = slices.Concat(defaultHeaders, headers)
	}
}

func (s *sender) validate() error {
	if s.Type == "webhook" && s.Options["url"] == nil {
		return errors.New("set url")
	}
	if s.Type == "newrelic" {
		return errors.New("this type counts a refused notification as sent; use the webhook type")
	}

	_, err := s.newEngine("")
	return err
}

// send makes one attempt to notify an address, and pauses the service if the response asks for that.
func (s *sender) send(address string, variables map[string]any) error {
	id, _ := variables["id"].(string)
	engine, err := s.newEngine(id)
	if err != nil {
		return err
	}

	filter := emptyFilter{service: engine.GetNotificationServices()[s.name], template: s.Template}
	engine.AddNotificationService(s.name, filter)

	err = engine.Send(variables, []string{s.name}, services.Destination{Service: s.name, Recipient: address})
	if err == nil {
		return nil
	}

	if refusal, ok := errors.AsType[*retryAfterError](err); ok {
		s.pause.extend(refusal.delay)
	}
	return redactedError{err}
}

// redactedError omits the request's URL and body, which can contain a password or an agent's text.
type redactedError struct{ cause error }

func (e redactedError) Error() string { return requestPattern.ReplaceAllString(e.cause.Error(), "") }
func (e redactedError) Unwrap() error { return e.cause }

// newEngine returns an engine for one notification. It reads the Secret, so that rotating a token needs no restart.
func (s *sender) newEngine(notificationID string) (api.API, error) {
	options, err := json.Marshal(s.Options)
	if err != nil {
		return nil, err
	}

	secret, err := s.readSecret(string(options))
	if err != nil {
		return nil, err
	}

	settings := &corev1.ConfigMap{Data: map[string]string{"service." + s.Type + "." + s.name: string(options)}}
	parsed, err := api.ParseConfig(settings, secret)
	if err != nil {
		return nil, err
	}

	parsed.Templates[s.name] = s.Template
	if service := newOwnService(s.Type, notificationID); service != nil {
		parsed.Services[s.name] = func() (services.NotificationService, error) {
			return service, yaml.Unmarshal(expandSecrets(options, secret), service)
		}
	}

	return api.NewAPI(*parsed, func(variables map[string]any, _ services.Destination) map[string]any { return variables })
}

// newOwnService returns the notifier's replacement for a service of the engine, without options, or nil if it has none.
func newOwnService(serviceType, notificationID string) services.NotificationService {
	switch serviceType {
	case "webhook":
		return &webhook{}
	case "slack":
		return &slackService{}
	case "pagerdutyv2":
		return &pagerDuty{notificationID: notificationID}
	default:
		return nil
	}
}

// expandSecrets replaces each $key in JSON options with its value from the Secret.
func expandSecrets(options []byte, secret *corev1.Secret) []byte {
	return secretKeyPattern.ReplaceAllFunc(options, func(reference []byte) []byte {
		quoted, _ := json.Marshal(string(secret.Data[string(reference[1:])])) // every string can be encoded
		return quoted[1 : len(quoted)-1]
	})
}

// readSecret reads the keys that the options refer to from the mounted Secret.
func (s *sender) readSecret(options string) (*corev1.Secret, error) {
	secret := &corev1.Secret{Data: map[string][]byte{}}

	for _, reference := range secretKeyPattern.FindAllString(options, -1) {
		key := strings.TrimPrefix(reference, "$")
		value, err := textutil.ReadFile(filepath.Join(s.secretDir, key))
		if err != nil {
			return nil, fmt.Errorf("add the key %s to the Secret that notifier.secret names: %w", key, err)
		}
		secret.Data[key] = bytes.TrimSpace(value)
	}

	return secret, nil
}
