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

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

func TestAuditPolicyRecordsWhoCreatedCanceledAndDeleted(t *testing.T) {
	log := filepath.Join(t.TempDir(), "audit.log")
	server, err := testenv.Start(&envtest.Etcd{},
		"audit-policy-file="+filepath.Join(harness.Root(t), "examples/audit/policy.yaml"), "audit-log-path="+log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Stop() }) // the result of the test doesn't depend on it
	s := harness.NewClusterWith(server.Config, harness.Nothing).Space(t)
	s.Create(s.ReplyTo("reply", "job", harness.AnyDigest, "approve").With(by("anna")).Build())
	as := func(name string) client.Client { // an audit policy doesn't match impersonated users
		user, err := server.AddUser(envtest.User{Name: name, Groups: []string{"system:masters"}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		c, err := client.New(user.Config(), client.Options{Scheme: harness.Scheme})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	patch := func(text string) client.Patch { return client.RawPatch(types.MergePatchType, []byte(text)) }
	if err := errors.Join(
		as(managerUser).Patch(t.Context(), s.Get("reply"), patch(`{"spec":{"messageId":"m-1"}}`)),
		as("ben").Patch(t.Context(), s.Get("reply"), patch(`{"spec":{"cancel":true}}`)),
		as("cleo").Delete(t.Context(), s.Get("reply")),
	); err != nil {
		t.Fatal(err)
	}

	harness.Eventually(t, harness.Patience, "three entries in the audit log", func(context.Context) (bool, string) {
		text, _ := os.ReadFile(log)
		var got []string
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
			if json.Unmarshal([]byte(line), &event) == nil { // the last line may be incomplete
				spec := event.RequestObject.Spec
				got = append(got, event.Verb+" "+event.User.Username+fmt.Sprint(" ", spec))
			}
		}
		slices.Sort(got)
		return slices.Equal(got, []string{"create admin {anna false}", "delete cleo { false}", "patch ben { true}"}), strings.Join(got, ", ")
	})
}
