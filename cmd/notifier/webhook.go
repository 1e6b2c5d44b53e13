// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/argoproj/notifications-engine/pkg/services"
)

// webhook replaces the engine's service of that type, with the same options. The engine follows redirects and
// ignores response bodies, so it would count a login page, or a refusal with HTTP 200, as a success.
type webhook struct{ services.WebhookOptions }

// Send returns nil only if the receiver has accepted the notification.
func (w *webhook) Send(n services.Notification, to services.Destination) error {
	ctx, cancel := context.WithTimeout(context.Background(), sendTimeout)
	defer cancel()

	request, err := w.newRequest(ctx, n.Webhook[to.Service], n.Message)
	if err != nil {
		return err
	}

	response, err := httpClient{insecureSkipVerify: w.InsecureSkipVerify}.Do(request)
	if err != nil {
		return err
	}

	body := readBody(response)
	if isRefusal(body) {
		return newRefusal(response, body)
	}
	return nil
}

func (w *webhook) newRequest(ctx context.Context, n services.WebhookNotification, text string) (*http.Request, error) {
	url := w.URL
	if n.Path != "" {
		url = strings.TrimRight(url, "/") + "/" + strings.TrimLeft(n.Path, "/")
	}

	body := strings.NewReader(cmp.Or(n.Body, text))
	request, err := http.NewRequestWithContext(ctx, cmp.Or(n.Method, http.MethodPost), url, body)
	if err != nil {
		return nil, err
	}

	if user := request.URL.User; user != nil {
		password, _ := user.Password()
		request.SetBasicAuth(user.Username(), password)
	}
	for _, header := range w.Headers {
		request.Header.Set(header.Name, header.Value)
	}
	if w.BasicAuth != nil {
		request.SetBasicAuth(w.BasicAuth.Username, w.BasicAuth.Password)
	}

	return request, nil
}

// isRefusal recognizes errors that are reported with HTTP 200, by the Slack API and by Teams connectors.
func isRefusal(body []byte) bool {
	var response struct {
		OK *bool `json:"ok"`
	}
	err := json.Unmarshal(body, &response)
	if err == nil {
		return response.OK != nil && !*response.OK
	}

	return bytes.HasPrefix(body, []byte("Webhook message delivery failed")) ||
		bytes.HasPrefix(body, []byte("Microsoft Teams endpoint returned HTTP error"))
}
