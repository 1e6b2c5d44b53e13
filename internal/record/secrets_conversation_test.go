// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAJobKnowsTheSecretsThatItsJournalRecords(t *testing.T) {
	password := SecretUse{KeyReference: v1alpha1.KeyReference{Name: "vault", Key: "password"}, Sent: start}
	d := &v1alpha1.Delegation{}
	d.Name = "revision"
	d.Status.ContextID = "c-1"

	err := SetJournal(d, Journal{
		Attempt:      &Attempt{Number: 1, Deadline: start},
		Conversation: &Conversation{Secrets: []SecretUse{password}},
	})
	if err != nil {
		t.Fatal(err)
	}

	assert.Equal(t, "its Secrets", SecretUses(d), []SecretUse{password})
	assert.Equal(t, "the keys that lead to it", SecretUseKeys(d), []string{"job/revision", "context/c-1"})
}

func TestAKeyKeepsTheTimeOfItsFirstUse(t *testing.T) {
	key := v1alpha1.KeyReference{Name: "vault", Key: "password"}
	uses := []SecretUse{{KeyReference: key}, {KeyReference: key, Sent: start}, {KeyReference: key, Sent: start.Add(time.Hour)}}

	assert.Equal(t, "the uses", MergeSecretUses(nil, uses), uses[1:2])
}
