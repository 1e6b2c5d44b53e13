// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/argoproj/notifications-engine/pkg/services"
)

// errEmpty means that a notification wasn't sent, because its template has left it without content.
var errEmpty = errors.New("the template has produced no content")

// settingFields are the fields of a template that specify how a notification is delivered, rather than what it says.
var settingFields = []string{"method", "deliveryPolicy", "groupingKey", "username", "icon", "severity", "source"}

// emptyFilter keeps empty notifications from a service, so that a template can choose which events to report.
type emptyFilter struct {
	service  services.NotificationService
	template services.Notification
}

// Send returns errEmpty instead of sending a notification that has only white space and settings.
func (f emptyFilter) Send(n services.Notification, to services.Destination) error {
	encoded, err := json.Marshal(n)
	if err != nil {
		return err
	}

	var fields map[string]any
	if err := json.Unmarshal(encoded, &fields); err != nil {
		return err
	}

	// A webhook without a body carries its content in the path.
	settings := settingFields
	if f.template.Webhook[to.Service].Body != "" {
		settings = slices.Concat(settings, []string{"path"})
	}

	if !hasContent(fields, settings) {
		return errEmpty
	}
	return f.service.Send(n, to)
}

// hasContent reports whether a decoded JSON value has any text outside the given fields.
func hasContent(value any, settings []string) bool {
	switch value := value.(type) {
	case string:
		return strings.TrimSpace(value) != ""
	case []any:
		return slices.ContainsFunc(value, func(item any) bool { return hasContent(item, settings) })
	case map[string]any:
		return slices.ContainsFunc(slices.Collect(maps.Keys(value)), func(name string) bool {
			_, isSection := value[name].(map[string]any) // a webhook's section has the name of its service
			return (isSection || !slices.Contains(settings, name)) && hasContent(value[name], settings)
		})
	default:
		return false
	}
}
