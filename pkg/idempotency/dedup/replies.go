// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aevent"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
)

// WithDurableReplies makes the SDK store a reply and the transition to the working state in one write. Otherwise a
// crash can leave a task that has its reply but still asks for it: a restart wouldn't resume the task, and a retry of
// the reply would be treated as a duplicate. The option replaces the handler's update materializer.
func WithDurableReplies() a2asrv.RequestHandlerOption {
	return a2asrv.WithUpdateMaterializer(taskstore.NewFullUpdateMaterializer(applyEvent))
}

func applyEvent(task *a2a.Task, event a2a.Event) (*a2a.Task, error) {
	_, isReply := event.(*a2a.Message)
	awaitsReply := task.Status.State == a2a.TaskStateInputRequired || task.Status.State == a2a.TaskStateAuthRequired
	if !isReply || !awaitsReply {
		return a2aevent.ApplyShallowUpdate(task, event)
	}

	working, err := a2aevent.ApplyShallowUpdate(task, a2a.NewStatusUpdateEvent(task, a2a.TaskStateWorking, nil))
	if err != nil {
		return nil, err
	}
	return a2aevent.ApplyShallowUpdate(working, event)
}
