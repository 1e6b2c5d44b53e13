#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Compiles each requirements.txt that includes sdk/python. A pin changes only if it no longer fits, unless an argument
# for uv pip compile, such as --upgrade, requests more.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

make --silent bin/tools/uv bin/conda-forge-python/bin/python3
export PATH=$PWD/bin/tools:$PWD/bin/conda-forge-python/bin:$PATH

git grep -lF ./sdk/python -- '*/requirements.in' | while read -r input; do
	uv pip compile --quiet --universal --python-version "$(<.python-version)" "$input" -o "${input%.in}.txt" "$@"
done
