// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/argoproj/notifications-engine/pkg/services"
)

// maxResponseBytes limits how much of a webhook's response is read.
const maxResponseBytes = 16 << 10

// webhook replaces the engine's service of that type, with the same options. The engine follows redirects and
// ignores response bodies, so it would count a login page, or a refusal with HTTP 200, as a success.
type webhook struct{ services.WebhookOptions }

// newWebhook parses JSON options, replacing each $key with its value from the Secret.
func newWebhook(options []byte, secret map[string][]byte) (services.NotificationService, error) {
	options = secretKeyPattern.ReplaceAllFunc(options, func(reference []byte) []byte {
		quoted, _ := json.Marshal(string(secret[string(reference[1:])])) // every string can be encoded
		return quoted[1 : len(quoted)-1]
	})

	w := &webhook{}
	return w, json.Unmarshal(options, &w.WebhookOptions)
}

// Send returns nil only if the receiver has accepted the notification.
func (w *webhook) Send(n services.Notification, to services.Destination) error {
	ctx, cancel := context.WithTimeout(context.Background(), sendTimeout)
	defer cancel()

	request, err := w.newRequest(ctx, n.Webhook[to.Service], n.Message)
	if err != nil {
		return err
	}

	transport := &http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: w.InsecureSkipVerify},
	}
	response, err := transport.RoundTrip(request) // unlike http.Client, this doesn't follow redirects
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()

	body, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes)) // without a body, the status decides
	if response.StatusCode/100 == 3 {
		return fmt.Errorf("the receiver redirects with HTTP %d; check the service's url and credentials", response.StatusCode)
	}
	if response.StatusCode/100 != 2 || isRefusal(body) {
		return fmt.Errorf("the receiver refused it with HTTP %d: %.1000s", response.StatusCode, body)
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
