"""Logs the tracebacks of failed work. The node counts all failures, so a few from each place are enough here."""

import logging
import time
import traceback
from collections import Counter

_PER_MINUTE = 3


class FailureLog:
    def __init__(self, log: logging.Logger) -> None:
        self._log = log
        self._counts: Counter[object] = Counter()
        self._since = time.monotonic()

    def write(self, text: str, error: BaseException) -> None:
        if time.monotonic() - self._since >= 60:
            self._counts.clear()
            self._since = time.monotonic()
        place = type(error), *((frame.f_code, line) for frame, line in traceback.walk_tb(error.__traceback__))
        self._counts[place] += 1
        count = self._counts[place]
        note = " For up to a minute, more of these are logged only for debugging." if count == _PER_MINUTE else ""
        self._log.log(logging.ERROR if count <= _PER_MINUTE else logging.DEBUG, "%s%s", text, note, exc_info=error)
