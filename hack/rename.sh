#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Replaces the project's domain and GitHub organization in all tracked files. Run it with make rename, which also
# updates the generated files. See docs/contributing/releasing.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

domain=${1:-}
org=${2:-}
old_domain=$(sed -n 's/^domain: //p' PROJECT)
old_org=$(sed -n 's|^repo: github.com/\([^/]*\)/.*|\1|p' PROJECT)

fail() { echo "$*" >&2; exit 1; }

check_names() {
	local label='[[:lower:][:digit:]]([[:lower:][:digit:]-]*[[:lower:][:digit:]])?'
	local LC_ALL=C

	[[ $domain =~ ^$label(\.$label)+$ ]] || fail "DOMAIN is '$domain': set it to your domain in lowercase, such as example.org"
	[[ $org =~ ^$label$ ]] || fail "ORG is '$org': set it to your GitHub organization in lowercase, such as example-org"
}

# A name may be a common word, so each pattern includes the text around it.
replace_names() {
	local old_domain_pattern=${old_domain//./\\.}

	sed -i "s/domain: $old_domain_pattern\$/domain: $domain/" PROJECT
	replace "a2a\.$old_domain_pattern" "a2a.$domain"
	replace "a2a\\\\\.${old_domain//./\\\\\\.}" "a2a\\\\.${domain//./\\\\.}" # in regular expressions

	replace "/$old_org/delegation-operator" "/$org/delegation-operator"
	replace "ghcr\.io/$old_org\b" "ghcr.io/$org"
	replace "owner: $old_org," "owner: $org,"
}

# Usage: replace PATTERN REPLACEMENT
replace() {
	git grep -lIz -e "$1" | xargs -0 sed -i "s|$1|$2|g"
}

rename_crd_files() {
	[[ $domain != "$old_domain" ]] || return 0

	git ls-files "*/a2a.${old_domain}_*" | while read -r file; do
		git mv "$file" "${file/a2a.${old_domain}_/a2a.${domain}_}"
	done
}

# The names determine the order of imports and requirements, and the alignment of tables.
format() {
	git ls-files -z '*.go' | xargs -0 gofmt -w
	git ls-files -z '*go.mod' | xargs -0 -n 1 go mod edit -fmt
}

check_names
replace_names
rename_crd_files
format
