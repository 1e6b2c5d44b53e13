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

status=0
for suite; do
	result=passed
	# With CI=true a test that lacks a program fails instead of being skipped.
	CI=true go test -vet=off -count=1 -timeout=30m "./test/integration/$suite" || { result=failed; status=1; }
	text=$(awk -F '|' -v OFS='|' -v row="| $version |" -v suite=" $suite " -v result=" $result " '
		$2 == " Kubernetes " { for (i = 3; i < NF; i++) if ($i == suite) column = i }
		column && index($0, row) == 1 { $column = result }
		{ print }' $page)
	echo "$text" >$page
done
exit $status
