// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"net/http"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFocusedRowMovesWhenItsJobEnds(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.createWithStatus(s.Delegation("first"), v1alpha1.PhaseWorking, "Working", "")
	s.createWithStatus(s.Delegation("last"), v1alpha1.PhaseWorking, "Working", "")

	s.browse("moveFocusedRow", s.webUIOf("anna"))
}

func TestMistypedNamespaceIsNamedAsTheCause(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.Kubectl("create", "clusterrolebinding", s.Namespace, "--clusterrole=cluster-admin", "--user=admin-of-"+s.Namespace)

	s.browse("mistypeNamespace", s.webUIOf("admin-of-"+s.Namespace))
}

func TestInvalidLabelFilterIsNamedAsTheCause(t *testing.T) {
	needFullRun(t)
	s := newScene(t)

	s.browse("mistypeLabel", s.webUIOf("anna"))
}

func TestOversizedFormIsNamedAsTheCause(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.askInPlainText("mine")

	s.browse("sendOversizedForm", s.webUIOf("anna"))
}

func TestSkipLinkAndAgentFilterWorkOnAPhone(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.createLostJob("lost")
	s.Create(s.Delegation("other").Agent("archive").Build())

	s.browse("navigateOnPhone", s.webUIOf("anna"))
}

func TestSearchIgnoresSurroundingSpaces(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.Create(s.Delegation("payroll").Build(), s.Delegation("other").Build())

	got := request(t, s.linkOf("anna")("work")+"?q=+payroll+", "")

	expectResponse(t, got, http.StatusOK, "row-payroll")
	assert.Equal(t, "rows", countRows(got), 1)
}

func (s scene) askInPlainText(name string) *v1alpha1.Delegation {
	s.StartManager()
	s.startScripted("finance", task("INPUT_REQUIRED", "Which rate?", nil), task("COMPLETED", "Done", nil))
	return s.ask(s.Delegation(name))
}
