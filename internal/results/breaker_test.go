// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestNamespaceWhoseConfigMapsFailIsProbedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, down := &Breaker{}, errors.New("the webhook is down")
		try := func(namespace string, create func() error) error {
			canSend, err := b.begin(namespace)
			if canSend {
				err = create()
				b.end(namespace, err, err != nil)
			}
			return err
		}
		// requests returns how many of 10 creations reach the API server.
		requests := func(namespace string, result error) (n int) {
			for range 10 {
				if err := try(namespace, func() error { n++; return result }); !errors.Is(err, result) {
					t.Errorf("a creation in %s: %v, want %v", namespace, err, result)
				}
			}
			return n
		}
		if failing, other := requests("books", down), requests("travel", nil); failing != 1 || other != 10 {
			t.Errorf("%d requests of the failing namespace and %d of another one, want 1 and 10", failing, other)
		}
		time.Sleep(probeInterval)
		_ = try("books", func() error {
			time.Sleep(time.Minute)
			if n := requests("books", down); n != 0 {
				t.Errorf("%d requests beside one that hangs", n)
			}
			return down
		})
		time.Sleep(probeInterval)
		if n := requests("books", nil); n != 10 {
			t.Errorf("%d requests after the repair, want 10", n)
		}
	})
}
