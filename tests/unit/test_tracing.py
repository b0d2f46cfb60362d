"""tests/support/tracing.py. The program runs in a process of its own, which crashes without the preparation."""

import subprocess
import sys
from pathlib import Path

PROGRAM = """
import sys
import greenlet
from tests.support.tracing import prepare_for_tracing

prepare_for_tracing()

def fail_later():
    greenlet.getcurrent().parent.switch()
    raise ValueError

suspended = greenlet.greenlet(fail_later)
suspended.switch()
sys.setprofile(lambda *_: None)
try:
    suspended.switch()
except ValueError:
    print("raised")
"""


def test_a_green_thread_that_was_suspended_when_tracing_began_can_raise():
    done = subprocess.run([sys.executable, "-c", PROGRAM], cwd=Path(__file__).parents[2], capture_output=True)
    assert (done.returncode, done.stdout) == (0, b"raised\n")
