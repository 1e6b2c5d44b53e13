#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Usage: test-kubernetes.sh SUITE...
# Runs suites of test/integration on the control plane in bin/k8s, and writes each result into the table of docs/contributing/development.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

page=docs/contributing/development.md
version=$(bin/k8s/kube-apiserver --version | grep -oE '1\.[0-9]+' | head -1)
grep -q "^| $version |" $page || echo "$page has no row for Kubernetes $version: add one to record the results"

log=$(mktemp)
trap 'rm -f "$log"' EXIT

# One command runs the suites side by side, as make test does, so that one computes while another waits.
# With CI=true a test that lacks a program fails instead of being skipped.
status=0
CI=true go test -vet=off -count=1 -timeout=30m "${@/#/./test/integration/}" | tee "$log" || status=1

for suite; do
	result=failed
	if grep -q "^ok .*/test/integration/${suite}[[:space:]]" "$log"; then result=passed; fi

	text=$(awk -F '|' -v OFS='|' -v row="| $version |" -v suite=" $suite " -v result=" $result " '
		$2 == " Kubernetes " { for (i = 3; i < NF; i++) if ($i == suite) column = i }
		column && index($0, row) == 1 { $column = result }
		{ print }' $page)
	echo "$text" >$page
done
exit $status
