"""Makes it safe to turn on cProfile or sys.setprofile() later, in a process with green threads.

Python 3.15.1 prepares only running frames when tracing begins. It crashes if a green thread that was suspended at that
moment then raises an exception.
"""

import sys

_TOOL = 4
"""Python has not reserved this ID."""


def prepare_for_tracing():
    """Instruments every function at its first call. Call it before any green thread."""
    monitoring = sys.monitoring
    monitoring.use_tool_id(_TOOL, __name__)
    monitoring.register_callback(_TOOL, monitoring.events.PY_START, lambda *_: monitoring.DISABLE)
    monitoring.set_events(_TOOL, monitoring.events.PY_START)
