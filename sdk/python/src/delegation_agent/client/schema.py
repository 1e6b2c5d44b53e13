# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Identifies the Delegation resource."""

from typing import Any

GROUP = "a2a.delegation.dev"
VERSION = "v1alpha1"
PLURAL = "delegations"

# A Delegation or a part of it, as the API server sends it. docs/api-reference.md describes the fields.
type JSON = dict[str, Any]
