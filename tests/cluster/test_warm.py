"""tests/support/warm.py: forked commands behave like commands that are started normally."""

import signal
import subprocess
import sys

import pytest

from tests.support import warm
from tests.support.cluster import PATIENCE_S, Cluster, is_alive, until

pytestmark = pytest.mark.cluster

STARTS_AND_DIES = """
import os, pathlib, signal, sys
from tests.support.cluster import Cluster
cluster = Cluster(pathlib.Path(sys.argv[1]), nodes=1, replicas=1).start()
print(*cluster.pids(), cluster.supervisor_pid, flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.long
@pytest.mark.parametrize("columns", ["40", "120"])
def test_it_says_what_the_command_says_and_ends_with_its_exit_code(tmp_path, monkeypatch, columns):
    # Wrong usage is explained in lines as long as the environment has it.
    monkeypatch.setenv("COLUMNS", columns)
    with open(tmp_path / "output", "w+b") as output:
        code = warm.start(["status"], output.fileno()).wait(PATIENCE_S)
        output.seek(0)
        done = subprocess.run([sys.executable, "-m", "objstore.cli.main", "status"], capture_output=True)
        assert (code, output.read()) == (done.returncode, done.stdout + done.stderr)
    assert code == 2


def test_a_signal_that_ends_it_is_its_exit_code(tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1).init()
    process = cluster.start_unready()
    cluster.wait_ready()
    assert process.poll() is None
    process.kill()
    assert process.wait(PATIENCE_S) == process.poll() == -signal.SIGKILL
    cluster.close()


@pytest.mark.long
def test_nothing_outlives_who_started_it(tmp_path):
    command = [sys.executable, "-c", STARTS_AND_DIES, str(tmp_path / "c")]
    done = subprocess.run(command, stdout=subprocess.PIPE, timeout=PATIENCE_S)
    assert done.returncode == -signal.SIGKILL
    until(lambda: not any(is_alive(int(pid)) for pid in done.stdout.split()), "everything has ended")
