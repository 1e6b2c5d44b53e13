// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// refinementSuffix matches the end of a refinement's default name. An earlier release appended it for each refinement.
var refinementSuffix = regexp.MustCompile(`(?:-refine-(\d{1,9}))+$`)

// Refine makes d a refinement of target: it goes to the same agent, and its results are stored like the target's,
// because they are likely to repeat them. Unless it has its own, it gets the target's TTL and deadline too.
func Refine(d, target *v1alpha1.Delegation) {
	d.Spec.AgentRef = target.Spec.AgentRef
	d.Spec.Refines = []v1alpha1.DelegationReference{{Name: target.Name}}

	d.Spec.TTLSecondsAfterFinished = cmp.Or(d.Spec.TTLSecondsAfterFinished, target.Spec.TTLSecondsAfterFinished)
	d.Spec.ActiveDeadlineSeconds = cmp.Or(d.Spec.ActiveDeadlineSeconds, target.Spec.ActiveDeadlineSeconds)

	d.Spec.Output = *target.Spec.Output.DeepCopy()
}

// refinementName returns the nth candidate for the name of a job's refinement, from 1. The refinements of JOB-refine-2
// begin at JOB-refine-3, so that names don't grow, and none refers to an earlier version that was deleted.
func refinementName(target *v1alpha1.Delegation, n int) string {
	name := target.Name

	suffix := refinementSuffix.FindStringSubmatch(name)
	if suffix != nil && len(target.Spec.Refines) > 0 {
		version, _ := strconv.Atoi(suffix[1]) // only digits
		name = name[:len(name)-len(suffix[0])]
		n += version
	}

	return fmt.Sprintf("%s-refine-%d", shortenName(name), n)
}

// FindRefinementName returns the first default name for a refinement of target that is free, or whose job has the
// messageID, which may be empty. It tries the names in turn, because a selector can't match the prefix of a name.
func FindRefinementName(
	ctx context.Context, c client.Reader, target *v1alpha1.Delegation, messageID string,
) (name string, exists bool, err error) {
	for n := 1; ; n++ {
		name = refinementName(target, n)
		d, err := Find(ctx, c, target.Namespace, name)
		if d == nil {
			return name, false, err
		}
		if messageID != "" && d.Spec.MessageID == messageID {
			return name, true, nil
		}
	}
}

// CreateRefinement names d after a job and creates it, unless a refinement with its messageId exists. If another user
// takes the name first, it tries the next one.
func CreateRefinement(ctx context.Context, c client.Client, d, namesake *v1alpha1.Delegation) error {
	for {
		name, exists, err := FindRefinementName(ctx, c, namesake, d.Spec.MessageID)
		d.Name = name
		if exists || err != nil {
			return err
		}

		if err := Create(ctx, c, d); !apierrors.IsAlreadyExists(err) {
			return err
		}
	}
}
