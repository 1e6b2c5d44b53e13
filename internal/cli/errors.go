// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// exitError ends the program with a code, and prints nothing.
type exitError state.Code

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// installAdvice is the remedy if a part of the operator is missing.
const installAdvice = "ask an administrator to install the operator, as " + screen.DocsURL + "install.md describes"

// explain adds a remedy to an error of the API server.
func (p *plugin) explain(err error) error {
	if clientcmd.IsEmptyConfig(err) {
		return fmt.Errorf("%w: specify a kubeconfig with --kubeconfig or KUBECONFIG", err)
	}

	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return err
	}

	details := status.Status().Details
	switch {
	case apierrors.IsNotFound(err) && (details == nil || details.Name == ""):
		return fmt.Errorf("the cluster has no %s kind (%w): %s", v1alpha1.GroupVersion.Group, err, installAdvice)
	case apierrors.IsNotFound(err):
		return fmt.Errorf("%w: %s lists them; -n selects another namespace", err,
			p.prompt.Kubectl("get "+details.Kind, p.namespace, ""))
	case apierrors.IsForbidden(err):
		return fmt.Errorf("%w\nAsk an admin for %s", err, missingRole(err.Error()))
	case apierrors.IsConflict(err):
		return fmt.Errorf("%w: it was modified concurrently; check it, and run the command again", err)
	}
	return err
}

var deniedRequest = regexp.MustCompile(`cannot (\w+) resource "(delegations|delegationschedules|remoteagents)"`)

// missingRole returns the role that grants what the API server has denied.
func missingRole(denial string) string {
	match := deniedRequest.FindStringSubmatch(denial)
	if match == nil {
		return "a role that grants it"
	}

	isRead := slices.Contains([]string{"get", "list", "watch"}, match[1])
	isAgent := match[2] == "remoteagents"
	switch {
	case isRead && isAgent:
		return "the role delegation-operator-agent-viewer"
	case isRead:
		return "the role delegation-operator-view"
	case isAgent:
		return "the role delegation-operator-admin"
	}
	return "the role delegation-operator-edit"
}
