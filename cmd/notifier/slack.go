// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/argoproj/notifications-engine/pkg/services"
	engineslack "github.com/argoproj/notifications-engine/pkg/util/slack"
	"github.com/slack-go/slack"
	"golang.org/x/time/rate"
)

// slackThreads remembers the thread of each groupingKey. Its limiter never applies, because httpClient reports a rate
// limit with an error that the engine doesn't recognize.
var slackThreads = engineslack.NewState(rate.NewLimiter(rate.Inf, 1))

// slackService replaces the engine's service of that type, with the same options. After HTTP 429, that of
// notifications-engine v0.5.0 retries at once and then without end, and it slows down every other Slack service too.
type slackService struct{ services.SlackOptions }

// Send posts a message to a channel, or updates an earlier one, as the template's deliveryPolicy specifies.
func (s *slackService) Send(n services.Notification, to services.Destination) error {
	ctx, cancel := context.WithTimeout(context.Background(), sendTimeout)
	defer cancel()

	content, err := slackContent(n.Message, n.Slack)
	if err != nil {
		return err
	}

	message := cmp.Or(n.Slack, &services.SlackNotification{})
	options := append(content, s.appearance(message)...)

	client := slack.New(s.Token,
		slack.OptionAPIURL(cmp.Or(s.ApiURL, slack.APIURL)),
		slack.OptionHTTPClient(httpClient{insecureSkipVerify: s.InsecureSkipVerify}))
	threads := engineslack.NewThreadedClient(client, slackThreads)
	return threads.SendMessage(ctx, to.Recipient,
		message.GroupingKey, message.NotifyBroadcast, message.DeliveryPolicy, options)
}

func slackContent(text string, message *services.SlackNotification) ([]slack.MsgOption, error) {
	if message == nil {
		return []slack.MsgOption{slack.MsgOptionText(text, false)}, nil
	}

	attachments := []slack.Attachment{}
	if err := json.Unmarshal([]byte(cmp.Or(message.Attachments, "[]")), &attachments); err != nil {
		return nil, fmt.Errorf("the template's attachments are invalid: %w", err)
	}

	var blocks slack.Blocks
	if err := json.Unmarshal([]byte(cmp.Or(message.Blocks, "[]")), &blocks); err != nil {
		return nil, fmt.Errorf("the template's blocks are invalid: %w", err)
	}

	return []slack.MsgOption{
		slack.MsgOptionText(text, false),
		slack.MsgOptionAttachments(attachments...),
		slack.MsgOptionBlocks(blocks.BlockSet...),
	}, nil
}

// appearance returns the options that don't affect the content. The template overrides the service's options.
func (s *slackService) appearance(message *services.SlackNotification) []slack.MsgOption {
	var options []slack.MsgOption
	if username := cmp.Or(message.Username, s.Username); username != "" {
		options = append(options, slack.MsgOptionUsername(username))
	}

	icon := cmp.Or(message.Icon, s.Icon)
	if strings.HasPrefix(icon, ":") {
		options = append(options, slack.MsgOptionIconEmoji(icon))
	} else if strings.HasPrefix(icon, "http") {
		options = append(options, slack.MsgOptionIconURL(icon))
	}

	if s.DisableUnfurl {
		options = append(options, slack.MsgOptionDisableLinkUnfurl(), slack.MsgOptionDisableMediaUnfurl())
	}
	return options
}
