#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Names the tools that some tests need and this machine doesn't have. With CI=true their tests fail, else they are skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

missing() { echo "left out: tests that need $1. To include them: $2"; }

compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || command -v initdb >/dev/null || missing PostgreSQL 'apt-get install postgresql'
command -v npm >/dev/null || missing npm 'install Node.js 26 or newer'
command -v chromium >/dev/null || missing Chromium 'apt-get install chromium'
[[ -e bin/tools/helm ]] || missing helm 'make bin/tools/helm'
command -v promtool >/dev/null || missing promtool 'apt-get install prometheus'
command -v prometheus-alertmanager >/dev/null || missing Alertmanager 'apt-get install prometheus-alertmanager'
command -v webhook >/dev/null || missing webhook 'apt-get install webhook'
command -v jq >/dev/null || missing jq 'apt-get install jq'
command -v tinyproxy >/dev/null || missing tinyproxy 'apt-get install tinyproxy-bin'
[[ -e bin/k8s/kube-controller-manager ]] || missing kube-controller-manager 'install micromamba and run make clean'
if [[ ${CI:-} != true ]]; then
	echo "left out by default: slow unit tests, most integration tests of the manager, the plugin and the policies, and all of the API, stored results, crashes, installation, GitOps, the web UI, the proxy and other SDKs. To include them: make test-all"
fi
