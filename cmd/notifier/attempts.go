// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// sendTimeout is how long an attempt can hold up the other notifications of its recipient.
const sendTimeout = time.Minute

var (
	errNoResponse = fmt.Errorf("no response within %s", sendTimeout)
	errStillOpen  = errors.New("an earlier attempt is still waiting for a response; to give it up, restart the notifier")
)

// deliveryKey identifies a notification. A job and its reply report the same event, so theirs have the same key.
type deliveryKey struct{ recipient, id string }

// attempts allows one open attempt for each notification. The services of notifications-engine v0.5.0 take no context,
// and most have no timeout, so an attempt can't be stopped and may still succeed long after sendTimeout.
type attempts struct {
	// overdue maps a deliveryKey to the channel that receives the result of an attempt that has exceeded sendTimeout.
	overdue sync.Map
}

// run calls send, unless an earlier attempt is still open or has succeeded. Calls with the same key must not overlap.
func (a *attempts) run(key deliveryKey, send func() error) error {
	earlier, exists := a.overdue.Load(key)
	if !exists {
		return a.start(key, send)
	}

	select {
	case err := <-earlier.(chan error):
		a.overdue.Delete(key)
		if err == nil {
			return nil
		}
		return a.start(key, send)
	default:
		return errStillOpen
	}
}

func (a *attempts) start(key deliveryKey, send func() error) error {
	result := make(chan error, 1)
	go func() { result <- send() }()

	select {
	case err := <-result:
		return err
	case <-time.After(sendTimeout):
		a.overdue.Store(key, result)
		return errNoResponse
	}
}
