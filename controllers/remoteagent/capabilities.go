// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
)

// deduplication returns the deduplication that the spec declares, or else the one that the card promises.
// cardRetention is 0 if the card promises none.
func deduplication(agent *v1alpha1.RemoteAgent, cardRetention time.Duration) *v1alpha1.DeduplicationStatus {
	if declared := agent.Spec.Contract.Deduplication; declared != nil {
		status := &v1alpha1.DeduplicationStatus{Mode: declared.Mode, Source: v1alpha1.DeduplicationDeclared}
		if declared.Mode == v1alpha1.DeduplicationMessageID {
			status.Retention = &metav1.Duration{Duration: declared.Retention.Duration}
		}
		return status
	}

	status := &v1alpha1.DeduplicationStatus{Mode: v1alpha1.DeduplicationNone, Source: v1alpha1.DeduplicationAgentCard}
	if cardRetention > 0 {
		status.Mode = v1alpha1.DeduplicationMessageID
		status.Retention = &metav1.Duration{Duration: cardRetention}
	}
	return status
}

// limitations returns the features that the agent lacks. card is nil if none has been read.
func limitations(
	endpoint v1alpha1.AgentInterface, card *v1alpha1.CardStatus, mode v1alpha1.UpdateMode,
) []v1alpha1.Limitation {
	var list []v1alpha1.Limitation
	add := func(reason v1alpha1.LimitationReason, message string) {
		list = append(list, v1alpha1.Limitation{Reason: reason, Message: message})
	}

	if card != nil && len(card.RequiredExtensions) > 0 {
		uris := strings.Join(card.RequiredExtensions, ", ")
		add(v1alpha1.LimitationExtensionRequired, "the agent's card requires the protocol extension "+uris+". "+
			"Each Delegation must list it in spec.message.extensions, "+
			"and provide the data that it requires. "+
			"If the agent accepts messages without it, replace spec.cardURL with spec.interfaces")
	}

	if !agentclient.CanListTasks(endpoint) {
		add(v1alpha1.LimitationNoTaskListing, "the agent can't list tasks at this endpoint, which uses A2A 0.3. "+
			"If a response is lost and the agent doesn't deduplicate, the Delegation becomes Unknown")
	}

	switch {
	case mode == v1alpha1.UpdatesSubscribe:
	case !agentclient.HasSafeStreams(endpoint, card):
		add(v1alpha1.LimitationNoStreaming, "the operator polls tasks, because a stream can corrupt them at some "+
			"agents that use or prefer A2A 0.3")
	case card == nil || !card.Streaming:
		add(v1alpha1.LimitationNoStreaming, "no card declares capabilities.streaming, so the operator polls tasks. "+
			"If the agent can stream, set spec.updates.mode to Subscribe")
	}

	switch {
	case card == nil && mode != v1alpha1.UpdatesPush:
		add(v1alpha1.LimitationNoPushNotifications, "no card declares capabilities.pushNotifications. "+
			"If the agent sends push notifications, set spec.updates.mode to Push")
	case card != nil && !card.PushNotifications:
		add(v1alpha1.LimitationNoPushNotifications,
			"the card doesn't declare capabilities.pushNotifications, so the operator uses streams or polls")
	}

	if endpoint.ProtocolBinding == string(a2a.TransportProtocolGRPC) {
		add(v1alpha1.LimitationRoundedNumbers, "protocol buffers round numbers in data that don't fit a 64-bit float, "+
			"such as long account numbers: write these as strings")
	}

	return list
}
