// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"slices"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestLimitations(t *testing.T) {
	cases := map[string]struct {
		binding string
		version string
		card    *v1alpha1.CardStatus
		// mode defaults to Auto.
		mode v1alpha1.UpdateMode
		want []v1alpha1.LimitationReason
	}{
		"an agent with all capabilities has none": {
			binding: "JSONRPC",
			version: "1.0",
			card:    &v1alpha1.CardStatus{Streaming: true, PushNotifications: true},
		},
		"an interface with the API's defaults has none": {
			card: &v1alpha1.CardStatus{Streaming: true, PushNotifications: true},
		},
		"gRPC rounds numbers": {
			binding: "GRPC",
			version: "1.0",
			card:    &v1alpha1.CardStatus{Streaming: true, PushNotifications: true},
			want:    []v1alpha1.LimitationReason{v1alpha1.LimitationRoundedNumbers},
		},
		"a card without streaming rules it out": {
			binding: "HTTP+JSON",
			version: "1.1",
			card:    &v1alpha1.CardStatus{PushNotifications: true},
			want:    []v1alpha1.LimitationReason{v1alpha1.LimitationNoStreaming},
		},
		"a card without push notifications rules them out": {
			binding: "JSONRPC",
			version: "1.0",
			card:    &v1alpha1.CardStatus{Streaming: true},
			want:    []v1alpha1.LimitationReason{v1alpha1.LimitationNoPushNotifications},
		},
		"an agent without a card has neither streaming nor push notifications": {
			binding: "JSONRPC",
			version: "1.0",
			want:    []v1alpha1.LimitationReason{v1alpha1.LimitationNoStreaming, v1alpha1.LimitationNoPushNotifications},
		},
		"the owner can promise streaming without a card": {
			binding: "JSONRPC",
			version: "1.0",
			mode:    v1alpha1.UpdatesSubscribe,
			want:    []v1alpha1.LimitationReason{v1alpha1.LimitationNoPushNotifications},
		},
		"the owner can promise streaming despite the card": {
			binding: "JSONRPC",
			version: "1.0",
			card:    &v1alpha1.CardStatus{PushNotifications: true},
			mode:    v1alpha1.UpdatesSubscribe,
		},
		"the owner can promise push notifications without a card": {
			binding: "JSONRPC",
			version: "1.0",
			mode:    v1alpha1.UpdatesPush,
			want:    []v1alpha1.LimitationReason{v1alpha1.LimitationNoStreaming},
		},
		"the owner can't promise push notifications despite the card": {
			binding: "JSONRPC",
			version: "1.0",
			card:    &v1alpha1.CardStatus{Streaming: true},
			mode:    v1alpha1.UpdatesPush,
			want:    []v1alpha1.LimitationReason{v1alpha1.LimitationNoPushNotifications},
		},
		"A2A 0.3 has neither task listing nor streaming": {
			binding: "JSONRPC",
			version: "0.3.0",
			card:    &v1alpha1.CardStatus{Streaming: true, PushNotifications: true},
			want:    []v1alpha1.LimitationReason{v1alpha1.LimitationNoTaskListing, v1alpha1.LimitationNoStreaming},
		},
		"a card that prefers A2A 0.3 rules out streaming over A2A 1.0 too": {
			binding: "JSONRPC",
			version: "1.0",
			card: &v1alpha1.CardStatus{
				Interfaces:        []v1alpha1.CardInterface{{ProtocolVersion: "0.3"}, {ProtocolVersion: "1.0"}},
				Streaming:         true,
				PushNotifications: true,
			},
			want: []v1alpha1.LimitationReason{v1alpha1.LimitationNoStreaming},
		},
		"A2A 0.3 without a card has the limitations of both": {
			binding: "JSONRPC",
			version: "0.3",
			want: []v1alpha1.LimitationReason{
				v1alpha1.LimitationNoTaskListing, v1alpha1.LimitationNoStreaming, v1alpha1.LimitationNoPushNotifications,
			},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			endpoint := v1alpha1.AgentInterface{URL: "https://a.example.com", ProtocolBinding: tc.binding, ProtocolVersion: tc.version}
			mode := tc.mode
			if mode == "" {
				mode = v1alpha1.UpdatesAuto
			}

			var got []v1alpha1.LimitationReason
			for _, limitation := range limitations(endpoint, tc.card, mode) {
				got = append(got, limitation.Reason)
			}

			if !slices.Equal(got, tc.want) {
				t.Errorf("got the limitations %v, want %v", got, tc.want)
			}
		})
	}
}
