// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package sqltasks

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// ErrUndecodable means that a task's JSON can't be decoded. The store refuses to write such a task.
var ErrUndecodable = errors.New("can't decode the task")

// encode returns a task's JSON, after checking that it can be read back.
func encode(task *a2a.Task) ([]byte, error) {
	restoreEmptyFiles(task)

	body, err := json.Marshal(task)
	if err != nil {
		return nil, err
	}

	if _, err := decode(task.ID, body); err != nil {
		return nil, err
	}
	return body, nil
}

func decode(id a2a.TaskID, body []byte) (*a2a.Task, error) {
	task := &a2a.Task{}
	if err := json.Unmarshal(body, task); err != nil {
		return nil, fmt.Errorf("%w %s: %w", ErrUndecodable, id, err)
	}
	return task, nil
}

// restoreEmptyFiles works around the deep copy in a2a-go v2, which turns an empty file into nil. The SDK encodes nil as
// "raw":null and can't decode that. The task is modified in place, because the SDK also sends its parts to clients.
func restoreEmptyFiles(task *a2a.Task) {
	for _, part := range partsOf(task) {
		if part == nil {
			continue
		}
		if raw, ok := part.Content.(a2a.Raw); ok && raw == nil {
			part.Content = a2a.Raw{}
		}
	}
}

// partsOf returns the parts in a task's status, history and artifacts.
func partsOf(task *a2a.Task) []*a2a.Part {
	var parts []*a2a.Part
	for _, message := range append([]*a2a.Message{task.Status.Message}, task.History...) {
		if message != nil {
			parts = append(parts, message.Parts...)
		}
	}

	for _, artifact := range task.Artifacts {
		if artifact != nil {
			parts = append(parts, artifact.Parts...)
		}
	}
	return parts
}
