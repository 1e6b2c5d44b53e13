# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The A2A server around an adapter."""
