#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Usage: audit.sh TOOLS OUT
# Lists the vulnerable functions that are linked into each program of OUT/bin, also in OUT/vulnerabilities.txt.
# TOOLS holds govulncheck and indexdb.
# The database is GOVULNDB or vuln.go.dev; offline, the snapshot that hack/tools/vulndb pins.
# The exit code is 3 for vulnerabilities, and 2 without a database.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tools=$1 out=$2

database=${GOVULNDB:-https://vuln.go.dev}
report=$(timeout 60 "$tools/govulncheck" -db "$database" -version || true)
if ! grep -q '^DB updated:' <<<"$report"; then
	echo "the vulnerability database $database can't be reached: taking the snapshot of hack/tools/vulndb"
	if ! go -C hack/tools/vulndb mod download golang.org/x/vulndb; then
		echo "NOT CHECKED for vulnerabilities: there is no snapshot either. Run make audit where vuln.go.dev or a Go" \
			"module proxy can be reached, or name a copy of the database with GOVULNDB=file:///path" >&2
		exit 2
	fi
	rm -rf "$out/vulndb"
	"$tools/indexdb" -vulns "$(go -C hack/tools/vulndb list -m -f '{{.Dir}}' golang.org/x/vulndb)/data/osv" -out "$out/vulndb"
	database="file://$(cd "$out/vulndb" && pwd)"
	echo "the snapshot is $(go -C hack/tools/vulndb list -m golang.org/x/vulndb): later findings are not in it"
fi

# Scanning the programs takes seconds, the source minutes.
status=0
for program in "$out"/bin/*; do
	echo "== $(go version "$program")"
	"$tools/govulncheck" -db "$database" -show version -mode binary "$program" || status=$?
done > >(tee "$out/vulnerabilities.txt") 2>&1
exit "$status"
