# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Serves an agent over A2A, so that it loses no work and repeats none."""
