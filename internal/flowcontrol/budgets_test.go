// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

func TestBudgetOfUnwrittenResponses(t *testing.T) {
	var budgets Budgets
	count := 0
	fill := func(namespace string, canBeFetched bool) (bytes int) {
		for ; budgets.ReserveUnwritten(types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(count)}, 1<<20, canBeFetched); count++ {
			bytes += 1 << 20
		}
		return bytes
	}
	if got := fill("books", true); got != maxUnwrittenPerNamespace/2 {
		t.Errorf("responses that a poll can fetch got %d bytes, want half of the share", got)
	}
	if got := fill("books", false); got != maxUnwrittenPerNamespace/2 {
		t.Errorf("the other responses got %d bytes, want the rest of the share", got)
	}
	if got := fill("travel", false) + fill("sales", false) + fill("legal", false); got != maxUnwritten-maxUnwrittenPerNamespace {
		t.Errorf("the other namespaces got %d bytes, want the rest of the budget", got)
	}
	budgets.ReleaseUnwritten(types.NamespacedName{Namespace: "books", Name: "0"})
	if got := fill("legal", false); got != 1<<20 {
		t.Errorf("a release has freed %d bytes", got)
	}
}

func TestWritesOfANamespaceAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budgets Budgets
		await := func(namespace string, n int) error {
			return budgets.AcquireWrite(t.Context(), types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(n)}, fair.ForMessage)
		}
		for n := range maxWritesPerNamespace {
			_ = await("books", n)
		}
		if err := await("travel", 0); err != nil {
			t.Errorf("another namespace: %v", err)
		}
		if err := await("books", 100); !errors.Is(err, errNoWritePermit) {
			t.Errorf("a further write while all others hang: %v", err)
		}
		time.AfterFunc(time.Second, func() { budgets.ReleaseWrite(types.NamespacedName{Namespace: "books", Name: "0"}) })
		if err := await("books", 101); err != nil {
			t.Errorf("a further write after one has ended: %v", err)
		}
	})
}
