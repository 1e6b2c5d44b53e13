// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// maxReason is the width of the column REASON. tree and watch show more.
const maxReason = 72

// List is the table of Delegations, with what to do about each.
func List(prompt state.Prompt, list []v1alpha1.Delegation, namespaces bool, now time.Time) string {
	head := []string{"NAME", "AGENT", "PHASE", "AGE", "REASON", "NEXT"}
	if namespaces {
		head = append([]string{"NAMESPACE"}, head...)
	}
	rows := [][]string{head}
	for i := range list {
		d := &list[i]
		row := []string{
			d.Name, agentOf(d), cmp.Or(string(d.Status.Phase), "Pending"),
			duration.HumanDuration(now.Sub(d.CreationTimestamp.Time)), Line(cmp.Or(Reason(d), "-"), maxReason),
			state.SuggestCommand(prompt, d),
		}
		if namespaces {
			row = append([]string{d.Namespace}, row...)
		}
		rows = append(rows, row)
	}
	return Table(rows)
}

// Artifacts is the table of a Delegation's results.
func Artifacts(entries []v1alpha1.ArtifactStatus) string {
	rows := [][]string{{"NAME", "SIZE", "MEDIA TYPE", "WHERE", "ID"}}
	for _, a := range entries {
		rows = append(rows, []string{a.Name, cmp.Or(Size(a.Size), "-"), cmp.Or(a.MediaType, "-"), Where(a),
			cmp.Or(a.ArtifactID, "-")})
	}
	return Table(rows)
}

// Where says where the content of an artifact is.
func Where(a v1alpha1.ArtifactStatus) string {
	switch {
	case a.Truncated:
		return "incomplete"
	case a.Text != "":
		return "status"
	case a.ConfigMapRef != nil:
		return "ConfigMap " + a.ConfigMapRef.Name
	case len(a.Chunks) > 0:
		return "ConfigMaps, " + Count(len(a.Chunks), "chunk", "chunks")
	case a.URL != "":
		return a.URL
	}
	return "empty"
}

func agentOf(d *v1alpha1.Delegation) string {
	if d.UsesForeignAgent() {
		return d.AgentKey().String()
	}
	return d.Spec.AgentRef.Name
}
