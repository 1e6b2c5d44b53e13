#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Sets a tag's version in the chart, the Python package, the docs and the samples. Run it with make prepare-release,
# which also updates the generated files. See docs/contributing/releasing.md.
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

# set_version fills in the version afterwards.
print_published_image_text() {
	cat <<'END'
To use the published image and chart, run:

```sh
IMAGE=ghcr.io/delegation-dev/delegation-operator/manager
VERSION=0.0.0
CHART=oci://ghcr.io/delegation-dev/charts/delegation-operator
```

Optionally, install the `kubectl delegation` plugin with [krew](https://krew.sigs.k8s.io). To upgrade it, run `kubectl krew uninstall delegation` first.

```sh
kubectl krew install --no-update-index \
  --manifest-url "https://github.com/delegation-dev/delegation-operator/releases/download/v$VERSION/delegation.yaml"
```

Each [release](https://github.com/delegation-dev/delegation-operator/releases) also has archives of the plugin, and `install.yaml`.
To install the operator without Helm or a checkout, apply that file with `kubectl apply --server-side`.

You need to build from source only to run unreleased code.

END
}

# Replaces the text from the marker to the next heading. Later releases find no marker, and change only the version.
switch_to_published_image() {
	local marker='^<!-- The first make prepare-release '

	sed -i -e "/$marker/r /dev/stdin" -e "/$marker/,/^#/ { /^#/!d }" docs/install.md < <(print_published_image_text)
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

set_python_version() {
	sed -i "s/^version = .*/version = \"$(hack/python-version.sh "$version")\"/" sdk/python/pyproject.toml
}

# Before the first release, the Git URLs of the Python package name no tag. The changelog's sections keep theirs.
pin_python_urls() {
	local url="(/delegation-operator(\.git)?)(@v$any_version)?#subdirectory=sdk/python"

	git grep -lzE -e "$url" -- '*.md' ':!CHANGELOG.md' | xargs -0 sed -i -E "s,$url,\1@$tag#subdirectory=sdk/python,g" ||
		fail "no page has the Git URL of the Python package: update hack/prepare-release.sh"
}

check_tag
switch_to_published_image
remove_changelog_notice
set_python_version
pin_python_urls

set_version '^(version|appVersion): ' charts/delegation-operator/Chart.yaml
set_version '/delegation-operator/manager:' .
set_version '(targetRevision|tag): v' examples/gitops/*/operator.yaml
set_version '^VERSION=' docs/install.md
set_version '^VERSION=' SECURITY.md
# Programs that import the API don't see our replace directive, so they need the library's tag of the same release.
set_version '/pkg/idempotency v' go.mod
