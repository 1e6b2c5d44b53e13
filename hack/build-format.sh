#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Builds the programs of an earlier commit into a directory, and copies its chart there. make test-upgrade runs it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

commit=$1
output=$PWD/$2
domain=$(sed -n 's/^domain: //p' PROJECT)
org=$(sed -n 's|^repo: github.com/\([^/]*\)/.*|\1|p' PROJECT)

if ! git cat-file -e "$commit^{commit}"; then
	echo "this clone lacks the commit $commit: run git fetch --unshallow" >&2
	exit 1
fi

source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git clone --quiet --shared --no-checkout . "$source"
git -C "$source" checkout --quiet "$commit"

# After make rename, the earlier commit needs the same API group.
cp hack/rename.sh "$source/hack/"
"$source/hack/rename.sh" "$domain" "$org"

rm -rf "$output"
mkdir -p "$output"
cp -R "$source/charts/delegation-operator" "$output/chart"
go -C "$source" build -o "$output/" ./cmd/dedup-proxy ./cmd/kubectl-delegation
go -C "$source" build -o "$output/" ./cmd/manager # last, because make takes it as a sign that the build is whole
