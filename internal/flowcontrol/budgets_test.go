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

// Whether the responses of fillUnwritten can be fetched again.
const (
	fetchableResponses   = true
	unfetchableResponses = false
)

const responseBytes = 1 << 20

func TestBudgetOfUnwrittenResponses(t *testing.T) {
	tests := map[string]struct {
		given     func(*Budgets)
		fetchable bool
		wantBytes int
	}{
		"responses that a poll can fetch get half of the namespace's share": {
			given:     func(*Budgets) {},
			fetchable: true,
			wantBytes: maxUnwrittenPerNamespace / 2,
		},
		"other responses get the rest of the share": {
			given:     func(b *Budgets) { fillUnwritten(b, "books", "earlier", fetchableResponses) },
			wantBytes: maxUnwrittenPerNamespace / 2,
		},
		"a release frees its bytes": {
			given: func(b *Budgets) {
				for _, namespace := range []string{"travel", "sales", "legal", "hr", "books"} {
					fillUnwritten(b, namespace, "earlier", unfetchableResponses)
				}
				b.ReleaseUnwritten(types.NamespacedName{Namespace: "travel", Name: "earlier-0"})
			},
			wantBytes: responseBytes,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var budgets Budgets
			tc.given(&budgets)

			got := fillUnwritten(&budgets, "books", "job", tc.fetchable)

			if got != tc.wantBytes {
				t.Errorf("reserved %d bytes, want %d", got, tc.wantBytes)
			}
		})
	}
}

func TestOtherNamespacesGetTheRestOfTheBudgetOfUnwrittenResponses(t *testing.T) {
	var budgets Budgets
	fillUnwritten(&budgets, "books", "job", unfetchableResponses)

	var got int
	for _, namespace := range []string{"travel", "sales", "legal"} {
		got += fillUnwritten(&budgets, namespace, "job", unfetchableResponses)
	}

	if want := maxUnwritten - maxUnwrittenPerNamespace; got != want {
		t.Errorf("reserved %d bytes, want %d", got, want)
	}
}

func TestWhileAllWritesOfANamespaceHang(t *testing.T) {
	tests := map[string]struct {
		namespace string
		oneEnds   bool
		wantErr   error
	}{
		"another namespace gets a permit":             {namespace: "travel"},
		"a further write times out":                   {namespace: "books", wantErr: errNoWritePermit},
		"a further write gets a permit when one ends": {namespace: "books", oneEnds: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var budgets Budgets
				for i := range maxWritesPerNamespace {
					hanging := types.NamespacedName{Namespace: "books", Name: fmt.Sprint(i)}
					if err := budgets.AcquireWrite(t.Context(), hanging, fair.ForMessage); err != nil {
						t.Fatal(err)
					}
				}
				if tc.oneEnds {
					time.AfterFunc(time.Second, func() { budgets.ReleaseWrite(types.NamespacedName{Namespace: "books", Name: "0"}) })
				}

				err := budgets.AcquireWrite(t.Context(), types.NamespacedName{Namespace: tc.namespace, Name: "further"}, fair.ForMessage)

				if !errors.Is(err, tc.wantErr) {
					t.Errorf("AcquireWrite() = %v, want %v", err, tc.wantErr)
				}
			})
		})
	}
}

// fillUnwritten reserves responses for prefix-0, prefix-1 and so on until one is refused, and returns their total size.
func fillUnwritten(budgets *Budgets, namespace, prefix string, fetchable bool) int {
	for count := 0; ; count++ {
		name := types.NamespacedName{Namespace: namespace, Name: fmt.Sprintf("%s-%d", prefix, count)}
		reserved := budgets.ReserveUnwritten(name, responseBytes, fetchable)
		if !reserved {
			return count * responseBytes
		}
	}
}
