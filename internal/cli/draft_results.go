// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

func (d *draft) setMaxFailed(text string) error {
	count, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return errors.New("specify a number of jobs, such as 3")
	}

	d.maxFailed = int32(count)
	return nil
}

// addResults adds the part for --from-results. It resolves the selector once, because labels can change, and the
// message must not.
func (d *draft) addResults(ctx context.Context, selector string) error {
	if d.Spec.Message.ResultsOf() != nil {
		return errors.New("a message can join only one batch; select all jobs at once, such as with 'batch in (a,b)'")
	}

	if err := d.connect(); err != nil {
		return err
	}
	selected, err := d.listDelegations(ctx, query{labels: selector})
	if err != nil {
		return err
	}

	batch := &v1alpha1.ResultsReference{Delegations: memberNames(selected.items), MaxFailed: d.maxFailed}
	if err := checkBatchSize(batch, d.namespace); err != nil {
		return err
	}

	d.readsBucket = slices.ContainsFunc(selected.items, func(job *v1alpha1.Delegation) bool {
		return job.Spec.Output.Store == v1alpha1.OutputBucket && slices.Contains(batch.Delegations, job.Name)
	})

	part := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ResultsOf: batch}}
	d.Spec.Message.Parts = append(d.Spec.Message.Parts, part)
	return nil
}

// memberNames returns the sorted names of the selected jobs. It leaves out replies, which inherit their job's labels.
// It also leaves out a job that joins other selected jobs, so that a repeated command doesn't select its own summary.
func memberNames(selected []*v1alpha1.Delegation) []string {
	byName := state.MapByName(selected)
	isSelected := func(name string) bool { return byName[name] != nil }

	var names []string
	for _, job := range selected {
		batch := job.Spec.Message.ResultsOf()
		isSummary := batch != nil && slices.ContainsFunc(batch.Delegations, isSelected)
		if job.Spec.Continues == nil && job.DeletionTimestamp == nil && !isSummary {
			names = append(names, job.Name)
		}
	}

	slices.Sort(names)
	return names
}

// checkBatchSize applies the limits of the schema, which a manifest from --dry-run=client wouldn't meet until later.
func checkBatchSize(batch *v1alpha1.ResultsReference, namespace string) error {
	count := len(batch.Delegations)

	switch {
	case count == 0:
		return fmt.Errorf("no job in namespace %s matches; create the jobs first, or correct the selector", namespace)
	case count > v1alpha1.MaxResultsOf:
		return fmt.Errorf("%d jobs match, and a message can join %d; "+
			"join them in smaller groups, and then join the results of those jobs", count, v1alpha1.MaxResultsOf)
	case int(batch.MaxFailed) >= count:
		return fmt.Errorf("it selects %s, and all of them could fail; set --max-failed to less than %d",
			screen.Count(count, "job"), count)
	default:
		return nil
	}
}
