// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredKeys(t *testing.T) {
	group := GroupVersion.Group

	assert.Stored(t, "the journal's annotation", JournalAnnotation, group+"/journal")
	assert.Stored(t, "the notifier's annotation", NotifiedAnnotation, group+"/notified")
	assert.Stored(t, "the annotation of a run", ScheduledTimeAnnotation, group+"/scheduled-time")
	assert.Stored(t, "the label of a run", ScheduleLabel, group+"/schedule")
	assert.Stored(t, "the label of a receipt", ReceiptFormatLabel, group+"/receipt-format")
	assert.Stored(t, "the finalizer of a Delegation", DeliveryFinalizer, group+"/delivery")
	assert.Stored(t, "the finalizer of a RemoteAgent", InUseFinalizer, group+"/in-use")
	assert.Stored(t, "the name of the Lease", LeaseName, "delegation-operator."+group)
	assert.Stored(t, "the plugin's field manager", FieldManager, "delegation-cli")
	assert.Stored(t, "the name of the tools' report", ToolsArtifactName, "tools.json")
}
