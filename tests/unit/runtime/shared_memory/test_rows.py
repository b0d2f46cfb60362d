"""runtime/shared_memory/rows.py: counters that several processes share."""

import subprocess
import sys

from objstore.runtime.shared_memory.rows import SharedRows

CODE = """
import os, signal
from objstore.runtime.process.children import results_of
from objstore.runtime.shared_memory.rows import SharedRows
rows = SharedRows(width=3, rows_max=2)
ready, go = os.pipe(), os.pipe()

def add(amount, waits=False, dies=False):
    row = rows.take()
    row[1] += amount
    if waits:
        os.write(ready[1], b"x")
        os.read(go[0], 1)
        row[1] += amount
    if dies:
        os.kill(os.getpid(), signal.SIGKILL)

def while_another_counts():
    os.read(ready[0], 1)
    add(10)
    os.write(go[1], b"x")

def total():
    return [row[1] for row in rows.rows()]

results_of([lambda: add(1, waits=True), while_another_counts])
assert total() == [2.0, 10.0], total()
results_of([lambda: add(100, dies=True)])
results_of([lambda: add(100)])
assert total() == [202.0, 10.0], total()
rows = SharedRows(width=3, rows_max=1)
add(1)
results_of([lambda: add(100)])
assert total() == [1.0], "where all rows are taken, a process counts for itself"
print("right")
"""


def test_processes_have_rows_of_their_own_and_a_later_one_goes_on_where_a_dead_one_ended():
    """In a process of its own: this one may have a hub and threads."""
    done = subprocess.run([sys.executable, "-c", CODE], capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (0, "right\n"), done.stderr


def test_a_row_that_nobody_took_is_not_looked_at():
    assert SharedRows(width=2).rows() == []
