// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"testing"
	"testing/synctest"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/push"
)

func TestReplyRunsOnceIfItsFirstAttemptNeverReachedTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := newAgentThatMayWorkFirst()
		task := agent.wantAccepted(t, newRequest("m"))

		agent.tasks.errBeforeUpdate = errBroken
		agent.wantError(t, newReply("reply", task), errBroken)

		agent.tasks.errBeforeUpdate = nil
		agent.wantAccepted(t, newReply("reply", task))
		agent.wantAccepted(t, newReply("reply", task))

		agent.wantEffects(t, 2) // the first message and the reply
	})
}

func TestStoredReplyIsBoundAndLeavesItsTaskReadyToResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := newAgent()
		task := agent.wantAccepted(t, newRequest("m"))

		agent.tasks.errAfterUpdate = errBroken
		agent.wantError(t, newReply("reply", task), errBroken)
		agent.tasks.errAfterUpdate = nil

		stored, err := agent.GetTask(asUser("ann"), &a2a.GetTaskRequest{ID: task})
		if err != nil {
			t.Fatalf("getting the task: %v", err)
		}
		if stored.Status.State != a2a.TaskStateWorking {
			t.Errorf("the task is in state %s, want %s", stored.Status.State, a2a.TaskStateWorking)
		}

		agent.wantAccepted(t, newReply("reply", task))
		agent.wantEffects(t, 1) // only the first message
	})
}

func TestReplyRunsAfterItsPushConfigWasRefused(t *testing.T) {
	for name, send := range senders {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pushConfigs := push.NewInMemoryStore()
				agent := newAgent()
				agent.useSDKOptions(
					a2asrv.WithTaskStore(agent.table.Track(agent.tasks)),
					a2asrv.WithPushNotifications(pushConfigs, push.NewHTTPPushSender(nil)),
				)
				task := agent.wantAccepted(t, newRequest("m"))
				replyWithPushURL := func(url string) error {
					defer synctest.Wait()

					reply := newReply("reply", task)
					reply.Config = &a2a.SendMessageConfig{PushConfig: &a2a.PushConfig{URL: url}}
					return send(asUser("ann"), agent, reply)
				}

				if err := replyWithPushURL("invalid"); err == nil {
					t.Error("an invalid URL got no error, want one")
				}
				if err := replyWithPushURL("http://127.0.0.1:1"); err != nil {
					t.Errorf("a valid URL got error %v, want none", err)
				}

				agent.wantEffects(t, 2) // the first message and the reply
				saved, err := pushConfigs.List(t.Context(), task)
				if len(saved) != 1 {
					t.Errorf("got %v and error %v, want one push configuration", saved, err)
				}
			})
		})
	}
}
