# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Keeps an agent's tasks in SQLite."""
