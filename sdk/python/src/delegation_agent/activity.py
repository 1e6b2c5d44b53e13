# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Counts the steps of a run, so that a drain knows when the process can end without a loss."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

# After a step has ended, its framework needs a moment to store the output. Another branch may be waiting already.
SETTLING_SECONDS = 1.0


class Activity:
    """Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._open = 0
        self._waiting = 0
        self._last_end = 0.0

    @property
    def is_parked(self) -> bool:
        """True if the run only waits, so that it can resume in another process."""
        has_settled = time.monotonic() - self._last_end > SETTLING_SECONDS
        return self._waiting > 0 and self._open == 0 and has_settled

    @contextmanager
    def open_step(self) -> Iterator[None]:
        with self._counting(opened=1):
            try:
                yield
            finally:
                self._last_end = time.monotonic()

    @contextmanager
    def waiting_step(self, *, was_open: bool = False) -> Iterator[None]:
        """`was_open` is true for a step that has been withdrawn, and waits to begin again."""
        with self._counting(opened=-was_open, waiting=1):
            yield

    @contextmanager
    def _counting(self, *, opened: int, waiting: int = 0) -> Iterator[None]:
        with self._lock:
            self._open += opened
            self._waiting += waiting
        try:
            yield
        finally:
            with self._lock:
                self._open -= opened
                self._waiting -= waiting
