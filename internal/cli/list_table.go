// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"encoding/json"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// listOutlines returns the namespace's Delegations with only their name, phase, reason and targets.
// They come from the table that kubectl get prints, which is a fraction of the size of the objects. That is the
// cheapest way to find refinements, because a selectable field can't be in an array.
func (p *plugin) listOutlines(
	ctx context.Context, notOlderThan string, selector fields.Selector,
) ([]*v1alpha1.Delegation, error) {
	table, err := p.getTable(ctx, notOlderThan, selector)
	if apierrors.IsBadRequest(err) { // Kubernetes 1.30 has no selectable fields
		table, err = p.getTable(ctx, notOlderThan, fields.Everything())
	}
	if err != nil {
		return nil, err
	}

	return parseOutlines(table, p.namespace)
}

func (p *plugin) getTable(ctx context.Context, notOlderThan string, selector fields.Selector) (*metav1.Table, error) {
	result := p.tables.Get().Namespace(p.namespace).Resource("delegations").
		SetHeader("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").
		Param("includeObject", string(metav1.IncludeNone)).
		Param("fieldSelector", selector.String()).
		Param("resourceVersion", notOlderThan).
		Param("resourceVersionMatch", string(metav1.ResourceVersionMatchNotOlderThan)).
		Do(ctx)
	if err := result.Error(); err != nil {
		return nil, err
	}

	body, _ := result.Raw() // its error is the one above
	table := &metav1.Table{}
	return table, json.Unmarshal(body, table)
}

func parseOutlines(table *metav1.Table, namespace string) ([]*v1alpha1.Delegation, error) {
	columns := map[string]int{}
	for i, column := range table.ColumnDefinitions {
		columns[column.Name] = i
	}

	var outlines []*v1alpha1.Delegation
	for _, row := range table.Rows {
		cell := func(column string) string {
			text, _ := row.Cells[columns[column]].(string) // it is nil if the field is absent
			return text
		}

		d := &v1alpha1.Delegation{}
		d.Namespace = namespace
		d.Name = cell("Name")
		if err := decodeOutlineStatus(cell("Phase"), cell("Reason"), &d.Status); err != nil {
			return nil, err
		}
		if job := cell("Continues"); job != "" {
			d.Spec.Continues = &v1alpha1.QuestionReference{Name: job}
		}
		if refines := cell("Refines"); refines != "" {
			if err := json.Unmarshal([]byte(refines), &d.Spec.Refines); err != nil {
				return nil, err
			}
		}
		outlines = append(outlines, d)
	}

	return outlines, nil
}

// decodeOutlineStatus decodes the status that the cells stand for.
func decodeOutlineStatus(phase, reason string, into *v1alpha1.DelegationStatus) error {
	ready := map[string]any{"type": v1alpha1.ConditionReady, "reason": reason}
	status := map[string]any{"phase": phase, "conditions": []any{ready}}

	return runtime.DefaultUnstructuredConverter.FromUnstructured(status, into)
}
