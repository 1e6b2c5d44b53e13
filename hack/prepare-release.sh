#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Sets a tag's version in the chart, the docs and the samples. Run it with make prepare-release, which also updates the
# generated files. See docs/contributing/releasing.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tag=${1:-}
version=${tag#v}
section="## ${version%%-*}" # a prerelease shares the section of its release
number='(0|[1-9][0-9]*)'
any_version="$number\.$number\.$number(-(alpha|beta|rc)\.$number)?"

fail() { echo "$*" >&2; exit 1; }

check_tag() {
	[[ $tag =~ ^v$any_version$ ]] || fail "TAG is '$tag': set it to a tag such as v1.2.3 or v1.2.3-rc.1"
	grep -qxF "$section" CHANGELOG.md || fail "add the section '$section' to CHANGELOG.md"
}

# Only the first release finds the patch. make verify checks that it applies.
switch_to_published_image() {
	local patch=hack/first-release.patch
	[[ -e $patch ]] || return 0

	git apply $patch
	rm $patch
}

remove_changelog_notice() {
	sed -i "/^$section\$/,/^## / { /^Not released yet\.\$/,+1 d }" CHANGELOG.md
}

# Usage: set_version PREFIX PATH...
# Replaces each version that follows the regular expression PREFIX.
set_version() {
	git grep -lzE -e "$1$any_version" -- "${@:2}" | xargs -0 sed -i -E "s#($1)$any_version\b#\1$version#g" ||
		fail "no file has a version after '$1': update hack/prepare-release.sh"
}

check_tag
switch_to_published_image
remove_changelog_notice

set_version '^(version|appVersion): ' charts/delegation-operator/Chart.yaml
set_version '/delegation-operator/manager:' .
set_version '/charts/delegation-operator --version ' .
set_version '/delegation-operator/releases/download/v' .
set_version '(targetRevision|tag): v' examples/gitops/*/operator.yaml test/integration/gitops
set_version '^VERSION=' SECURITY.md
# Programs that import the API don't see our replace directive, so they need the library's tag of the same release.
set_version '/pkg/idempotency v' go.mod
