// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestGrantCommands(t *testing.T) {
	tests := map[string]struct {
		given func(*v1alpha1.RemoteAgent)
		want  []string
	}{
		"grant access to the one Secret, without the user's flags": {
			given: func(*v1alpha1.RemoteAgent) {},
			want: []string{
				"kubectl create role delegation-operator-read-token -n books --verb get --resource secrets --resource-name token",
				"kubectl create rolebinding delegation-operator-read-token -n books --role delegation-operator-read-token --user 'manager'",
			},
		},
		"are absent if no access is missing": {
			given: func(ra *v1alpha1.RemoteAgent) { ra.Status.MissingAccess = v1alpha1.MissingAccess{} },
		},
		"are absent if the status is outdated": {
			given: func(ra *v1alpha1.RemoteAgent) { ra.Generation++ },
		},
		"are absent if no Secret can have the name": {
			given: func(ra *v1alpha1.RemoteAgent) { ra.Status.MissingAccess.SecretName = "token; reboot" },
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			ra.Namespace = "books"
			ra.Status.MissingAccess = v1alpha1.MissingAccess{User: "manager", SecretName: "token"}
			tc.given(ra)

			got := GrantCommands(Prompt{Namespace: "books", UserFlags: []string{"--as=ann"}}, ra)

			assert.Equal(t, "the commands", got, tc.want)
		})
	}
}

func TestSharingSuggestsTheBindingsForViewersAndApprovers(t *testing.T) {
	ra := &v1alpha1.RemoteAgent{}
	ra.Namespace = "books"
	ra.Name = "finance"

	var got []string
	for _, step := range SharingSteps(Prompt{}, ra, []string{"sales"}) {
		got = append(got, step.Command)
	}

	assert.Equal(t, "the commands", got, []string{
		"kubectl create rolebinding finance-viewers -n books --clusterrole delegation-operator-agent-viewer --user USER",
		"kubectl create rolebinding approvers -n sales --clusterrole delegation-operator-approver --user USER",
	})
}
