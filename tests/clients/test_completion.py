"""Completion in real shells. bash and zsh get the keys through a terminal, and fish has a command that completes."""

import os
import pty
import select
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cluster import PATIENCE_S
from tests.support.packages import programs

pytestmark = pytest.mark.long
COMPLETIONS = {
    "objstore snaps": "objstore snapshot",
    "objstore bucket life": "objstore bucket lifecycle",
    "objstore bucket lifecycle prev": "objstore bucket lifecycle preview",
    "objstore drive drain n1 d1 --dr": "objstore drive drain n1 d1 --dry-run",
    "objstore env --cluster /srv/c rcl": "objstore env --cluster /srv/c rclone",
}
SHELLS = {
    "bash": (["--norc", "--noprofile", "-i"], 'eval "$(objstore completion bash)"'),
    "zsh": (["-f", "-i"], 'bindkey -e; autoload -U compinit; compinit -uD; eval "$(objstore completion zsh)"'),
}


@pytest.fixture
def environ(tmp_path):
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    return {**os.environ, "PATH": path, "HOME": str(tmp_path), "TERM": "xterm"}


def typed(terminal, keys):
    """Types a line, and returns what the shell has printed until it ran the command after that line."""
    os.write(terminal, f"{keys}\necho end-$((1+1))\n".encode())
    output = b""
    while b"end-2" not in output:
        assert select.select([terminal], [], [], PATIENCE_S)[0], output
        output += os.read(terminal, 4096)
    return output.decode()


@pytest.mark.parametrize("shell", SHELLS)
def test_tab_completes_the_line(shell, environ, tmp_path):
    options, setup = SHELLS[shell]
    terminal, own = pty.openpty()
    command = ["setsid", "--ctty", programs({shell: shell})[shell], *options]
    with subprocess.Popen(command, stdin=own, stdout=own, stderr=own, env=environ, cwd=tmp_path) as process:
        try:
            typed(terminal, setup)
            for start in COMPLETIONS:
                # Ctrl-A moves to the start of the line, so that the completed line is recorded instead of being run.
                typed(terminal, f"{start}\t\x01>>lines echo ")
        finally:
            process.kill()
            os.close(terminal)
            os.close(own)
    assert (tmp_path / "lines").read_text().splitlines() == list(COMPLETIONS.values())


def test_fish_completes_and_describes(environ, tmp_path):
    fish = programs({"fish": "fish"})["fish"]

    def offered(line):
        script = f"objstore completion fish | source; complete -C '{line}'"
        done = subprocess.run([fish, "-Nc", script], env=environ, cwd=tmp_path, capture_output=True, text=True)
        return dict(each.partition("\t")[::2] for each in done.stdout.splitlines())

    for start, whole in COMPLETIONS.items():
        assert list(offered(start)) == [whole.split()[-1]]
    assert offered("objstore ")["down"] == "stop a running cluster"
    assert list(offered("objstore ring status --p")) == ["--policy"], "the alias --plan is silent"
