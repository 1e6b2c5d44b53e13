# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the program in AGENT as if none of its tools were marked as safe to repeat."""

import importlib
import os
import runpy
import sys
from pathlib import Path

directory = Path(os.environ["AGENT"]).parent
sys.path[:0] = [str(directory), str(directory.parent / "python")]

importlib.import_module("resume").safe_to_repeat = lambda tool: tool
runpy.run_path(os.environ["AGENT"], run_name="__main__")
