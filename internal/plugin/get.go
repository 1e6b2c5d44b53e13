// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// selection selects Delegations by name or by label.
type selection struct {
	names    []string
	selector string
	all      bool
}

func (s *selection) bind(c *cobra.Command) {
	s.bindSelector(c)
	c.Flags().BoolVarP(&s.all, "all-namespaces", "A", false, "select Delegations of all namespaces")
}

func (s *selection) bindSelector(c *cobra.Command) {
	c.Flags().StringVarP(&s.selector, "selector", "l", "", "select Delegations by label, such as month=2026-09")
}

// findTargets returns the Delegations that a command acts on. An empty selector is an error, so that an unset variable
// in a script doesn't select the whole namespace.
func (p *plugin) findTargets(c *cobra.Command, s *selection, args []string) (*cluster, []v1alpha1.Delegation, error) {
	s.names = parseNames(args)
	if len(args) == 0 && strings.TrimSpace(s.selector) == "" {
		return nil, nil, fmt.Errorf("NAME or -l SELECTOR is missing: %s", c.UseLine())
	}
	if err := s.check(); err != nil {
		return nil, nil, err
	}
	k, err := p.connect()
	if err != nil {
		return nil, nil, err
	}
	list, err := s.find(c.Context(), k)
	if err == nil && len(list) == 0 {
		err = fmt.Errorf("--selector: no Delegation in namespace %s matches %q; "+
			"kubectl get delegations --show-labels lists the labels", k.namespace, s.selector)
	}
	return k, list, err
}

func (s *selection) check() error {
	if len(s.names) > 0 && (s.selector != "" || s.all) {
		return &compose.Error{Field: "NAME", Problem: "names can't be combined with -l or -A",
			Remedy: "give either"}
	}
	return nil
}

// options returns the options of the list request.
func (s *selection) options(namespace string) ([]client.ListOption, error) {
	var out []client.ListOption
	if !s.all {
		out = append(out, client.InNamespace(namespace))
	}
	if s.selector != "" {
		parsed, err := labels.Parse(s.selector)
		if err != nil {
			return nil, &compose.Error{Field: "--selector", Problem: err.Error(), Remedy: "write KEY=VALUE"}
		}
		out = append(out, client.MatchingLabelsSelector{Selector: parsed})
	}
	return out, nil
}

// find returns the selected Delegations, in the order of the names or of the list.
func (s *selection) find(ctx context.Context, k *cluster) ([]v1alpha1.Delegation, error) {
	if len(s.names) > 0 {
		var out []v1alpha1.Delegation
		for _, name := range s.names {
			d, err := k.delegation(ctx, name)
			if err != nil {
				return nil, err
			}
			out = append(out, *d)
		}
		return out, nil
	}
	options, err := s.options(k.namespace)
	if err != nil {
		return nil, err
	}
	list := &v1alpha1.DelegationList{}
	err = k.List(ctx, list, options...)
	return list.Items, explain(err)
}

func (p *plugin) get() *cobra.Command {
	s, o := &selection{}, newOutput("")
	var code bool
	var phaseNames []string
	c := &cobra.Command{
		Use: "get [NAME...]", Short: "Show Delegations, and what to do about each",
		Example: fmt.Sprintf("  %s get -l month=2026-09 --phase Failed,Unknown", p.called),
		Args:    p.checkArgCount(0, -1, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			phases, err := compose.Phases(phaseNames)
			if err != nil {
				return err
			}
			s.names = parseNames(args)
			if err := s.check(); err != nil {
				return err
			}
			k, err := p.connect()
			if err != nil {
				return err
			}
			list, err := s.find(c.Context(), k)
			if err != nil {
				return err
			}
			// A field selector takes only one phase, and needs Kubernetes 1.31.
			list = slices.DeleteFunc(list, func(d v1alpha1.Delegation) bool {
				return len(phases) > 0 && !slices.Contains(phases, cmp.Or(d.Status.Phase, v1alpha1.PhasePending))
			})
			current, err := k.dropVoidClaims(c.Context(), list)
			if err != nil {
				return err
			}
			if !o.isForProgram() {
				list = current
			}
			if err := p.show(o, s, k, list); err != nil || !code {
				return err
			}
			return exitWith(worstCode(current))
		},
		ValidArgsFunction: p.completeNames(delegations(nil), 0),
	}
	s.bind(c)
	o.bind(c, false)
	c.Flags().BoolVar(&code, "exit-code", false, "exit with the code of their outcome; 5 if one is in progress")
	c.Flags().StringSliceVar(&phaseNames, "phase", nil, "show only these phases, such as Failed,Unknown")
	return c
}

func (p *plugin) show(o *output, s *selection, k *cluster, list []v1alpha1.Delegation) error {
	for i := range list {
		list[i].SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("Delegation"))
	}
	switch {
	case !o.isForProgram() && len(list) == 0:
		where := "in namespace " + k.namespace
		if s.all {
			where = "in any namespace"
		}
		p.note("No Delegations found %s.", where)
		return nil
	case !o.isForProgram():
		p.printf("%s", screen.List(k.prompt, list, s.all, time.Now()))
		return nil
	case len(s.names) == 1 && len(list) == 1:
		return p.printObject(o, &list[0])
	case *o.OutputFormat == "name":
		// The printer of names takes no lists.
		for i := range list {
			if err := p.printObject(o, &list[i]); err != nil {
				return err
			}
		}
		return nil
	}
	return p.printObject(o, &v1alpha1.DelegationList{Items: list})
}

func worstCode(list []v1alpha1.Delegation) state.Code {
	var all []state.Code
	for i := range list {
		code, _ := state.ExitCode(&list[i])
		all = append(all, code)
	}
	return state.Worst(all...)
}

func (p *plugin) tree() *cobra.Command {
	return &cobra.Command{
		Use: "tree NAME", Short: "Show the conversation that a Delegation is part of",
		Long: "Show a conversation from its first Delegation on: messages, questions, replies, follow-ups and results.",
		Args: p.checkArgCount(1, 1, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			k, err := p.connect()
			if err != nil {
				return err
			}
			name := parseNames(args)[0]
			list := &v1alpha1.DelegationList{}
			if err := k.List(c.Context(), list, client.InNamespace(k.namespace)); err != nil {
				return explain(err)
			}
			root := screen.Conversation(list.Items, name)
			if root == nil {
				return fmt.Errorf("there is no Delegation %q in namespace %s%s", name, k.namespace, suggestNames(list.Items, name))
			}
			p.printf("%s", screen.Tree(k.prompt, root))
			return nil
		},
		ValidArgsFunction: p.completeNames(delegations(nil), 1),
	}
}

// suggestNames suggests Delegations with a similar name.
func suggestNames(list []v1alpha1.Delegation, name string) string {
	var names []string
	for i := range list {
		if strings.HasPrefix(list[i].Name, name) || strings.HasPrefix(name, list[i].Name) {
			names = append(names, list[i].Name)
		}
	}
	if len(names) == 0 {
		return "; -n selects another namespace"
	}
	slices.Sort(names)
	return "; there is " + strings.Join(names[:min(len(names), 3)], ", ")
}
