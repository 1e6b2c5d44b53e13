#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Prints a release's version as PEP 440 spells it, such as 1.2.3rc1 for 1.2.3-rc.1.
set -euo pipefail

sed 's/-alpha\./a/; s/-beta\./b/; s/-rc\./rc/' <<<"$1"
