// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestCreateWarnsIfTheResultOfASecretIsReadable(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/missing")
	for flags, wantWarning := range map[string]bool{
		"--from-secret s/prompt": true,
		`--part {"valueFrom":{"secretKeyRef":{"name":"s","key":"prompt"}}}`: true,
		"--from-secret s/prompt --store Bucket":                             false,
		"--from-secret s/prompt --store None":                               false,
		"--from-configmap c/prompt":                                         false,
	} {
		t.Run(flags, func(t *testing.T) {
			streams, _, _, stderr := genericiooptions.NewTestIOStreams()
			args := strings.Fields("create x -n books --agent finance --dry-run=client " + flags)

			code := Run(t.Context(), args, genericclioptions.NewConfigFlags(true), streams)

			if warned := strings.Contains(stderr.String(), "--store Bucket or --store None"); code != 0 || warned != wantWarning {
				t.Errorf("exit code %d and %q; want 0, and a warning: %t", code, stderr, wantWarning)
			}
		})
	}
}

func TestSecretWarningOfCommandsWithoutStoreFlag(t *testing.T) {
	for name, c := range map[string]struct {
		given       func(d *draft, job *v1alpha1.Delegation)
		wantWarning bool
	}{
		"a copy names the field": {
			given:       func(d *draft, _ *v1alpha1.Delegation) { d.from = "first" },
			wantWarning: true,
		},
		"a refinement names the field": {
			given: func(d *draft, _ *v1alpha1.Delegation) {
				d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "first"}}
			},
			wantWarning: true,
		},
		"a reply names the field": {
			given:       func(d *draft, _ *v1alpha1.Delegation) { d.Spec.Continues = &v1alpha1.QuestionReference{} },
			wantWarning: true,
		},
		"a reply to a confidential job doesn't warn": {
			given: func(d *draft, job *v1alpha1.Delegation) {
				d.Spec.Continues = &v1alpha1.QuestionReference{}
				job.Spec.Output.Store = v1alpha1.OutputBucket
			},
		},
		"a reply with credentials doesn't warn": {
			given: func(d *draft, job *v1alpha1.Delegation) {
				d.Spec.Continues = &v1alpha1.QuestionReference{}
				job.Status.Phase = v1alpha1.PhaseAuthRequired
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			streams, _, _, stderr := genericiooptions.NewTestIOStreams()
			d := &draft{plugin: &plugin{IOStreams: streams}}
			d.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{}}}}
			job := &v1alpha1.Delegation{}
			c.given(d, job)

			d.warnIfResultIsReadable(&d.Delegation, job)

			if warned := strings.Contains(stderr.String(), "spec.output.store"); warned != c.wantWarning {
				t.Errorf("the output is %q; want a warning that names the field: %t", stderr, c.wantWarning)
			}
		})
	}
}
