// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestQuickStart runs the commands of docs/quick-start.md and checks their output. It uses the image under test.
func TestQuickStart(t *testing.T) {
	const namespace = "quick-start"

	in := connect(t)
	if found := in.kubectl("get", "namespace", namespace, harness.OperatorNamespace, "--ignore-not-found", "--output=name"); found != "" {
		t.Fatalf("the quick start would delete existing namespaces, so use another cluster:\n%s", found)
	}

	in.system = harness.OperatorNamespace
	in.books = in.createNamespace()
	defer in.logPodsIfFailed(in.system, in.books.Namespace)

	t.Cleanup(func() {
		in.removeOperator()
		in.cleanUp("kubectl", "delete", "namespace", namespace, in.system, "--ignore-not-found", "--timeout=10m")
	})

	term := in.books.OpenTerminal()
	in.setImageVariables(term)

	for _, step := range harness.ReadSections(t, "docs/quick-start.md") {
		term.Run(step.Blocks...)
	}
}
