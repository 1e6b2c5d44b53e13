// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

type auditEntry struct {
	verb   string
	user   string
	author string
	cancel bool
}

func TestAuditPolicyRecordsWhoCreatedCanceledAndDeleted(t *testing.T) {
	log := filepath.Join(t.TempDir(), "audit.log")
	policy := filepath.Join(harness.Root(t), "examples/audit/policy.yaml")
	server, err := testenv.Start(&envtest.Etcd{}, "audit-policy-file="+policy, "audit-log-path="+log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Stop() }) // the result of the test doesn't depend on it
	s := harness.NewClusterWith(server.Config, harness.Nothing).Space(t)

	// An audit policy doesn't match impersonated users.
	logIn := func(name string) client.Client {
		user, err := server.AddUser(envtest.User{Name: name, Groups: []string{"system:masters"}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return newClient(t, s, user.Config())
	}

	s.Create(s.ReplyTo("reply", "job", harness.AnyDigest, "approve").With(by("anna")).Build())
	err = errors.Join(
		logIn(managerUser).Patch(t.Context(), s.Get("reply"), mergePatch(`{"spec":{"messageId":"m-1"}}`)),
		logIn("ben").Patch(t.Context(), s.Get("reply"), mergePatch(`{"spec":{"cancel":true}}`)),
		logIn("cleo").Delete(t.Context(), s.Get("reply")),
	)
	if err != nil {
		t.Fatal(err)
	}

	want := []auditEntry{
		{verb: "create", user: "admin", author: "anna"},
		{verb: "delete", user: "cleo"},
		{verb: "patch", user: "ben", cancel: true},
	}
	harness.Eventually(t, harness.Patience, fmt.Sprintf("the audit entries %+v", want), func(context.Context) (bool, string) {
		got := readAuditLog(log)
		return slices.Equal(got, want), fmt.Sprintf("%+v", got)
	})
}

// readAuditLog returns the complete entries that the API server has written so far, sorted by verb.
func readAuditLog(path string) []auditEntry {
	text, _ := os.ReadFile(path) // the file may not exist yet

	var entries []auditEntry
	for line := range strings.Lines(string(text)) {
		var event struct {
			Verb          string
			User          struct{ Username string }
			RequestObject struct {
				Spec struct {
					Author string
					Cancel bool
				}
			}
		}
		if err := json.Unmarshal([]byte(line), &event); err != nil {
			continue
		}

		spec := event.RequestObject.Spec
		entries = append(entries, auditEntry{verb: event.Verb, user: event.User.Username, author: spec.Author, cancel: spec.Cancel})
	}

	slices.SortFunc(entries, func(a, b auditEntry) int { return strings.Compare(a.verb, b.verb) })
	return entries
}
