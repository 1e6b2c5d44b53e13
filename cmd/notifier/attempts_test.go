// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"testing"
	"testing/synctest"
)

func TestOverdueAttempt(t *testing.T) {
	key := deliveryKey{recipient: "email:cfo@example.com", id: "uid-1/question-1"}
	tests := map[string]struct {
		// given can end the overdue attempt.
		given    func(result chan<- error)
		key      deliveryKey
		wantSend bool
		wantErr  error
	}{
		"prevents a second attempt while it is open": {
			given:   func(chan<- error) {},
			key:     key,
			wantErr: errStillOpen,
		},
		"counts if it succeeds": {
			given: func(result chan<- error) { result <- nil },
			key:   key,
		},
		"is repeated if it fails": {
			given:    func(result chan<- error) { result <- errors.New("connection reset") },
			key:      key,
			wantSend: true,
		},
		"doesn't hold up another notification": {
			given:    func(chan<- error) {},
			key:      deliveryKey{recipient: key.recipient, id: "uid-1/question-2"},
			wantSend: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var a attempts
				result := make(chan error)
				defer close(result)
				if err := a.run(key, func() error { return <-result }); !errors.Is(err, errNoResponse) {
					t.Fatalf("the first run() = %v, want %v", err, errNoResponse)
				}
				tc.given(result)
				synctest.Wait()

				sent := false
				err := a.run(tc.key, func() error {
					sent = true
					return nil
				})

				if sent != tc.wantSend || !errors.Is(err, tc.wantErr) {
					t.Errorf("run() = %v and sent: %t, want %v and %t", err, sent, tc.wantErr, tc.wantSend)
				}
			})
		})
	}
}
