"""Client commands start quickly, because they import no code of the servers and no large library."""

import os
import re
import subprocess
import sys

from objstore.cli.commands import BY_NAME
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup.init import InitPlan, initialise
from objstore.runtime.disk.fs import Fs

HEAVY = re.compile(
    r"(eventlet|cryptography|paste\.deploy|webob|argcomplete|crc32c|importlib\.metadata|asyncio)\b"
    r"|objstore\.(http\.wsgi|object|container|account|ring|admin\.node|backend\.daemon|jobs)\b"
    r"|objstore\.(storage|proxy\.(server|s3\.call|object_layer))\b"
)


def test_client_commands_and_their_login_import_nothing_heavy(tmp_path):
    """One process loads all client commands. The cluster is stopped, so `ls` gets as far as its first request."""
    initialise(ClusterDirectory(tmp_path / "c"), InitPlan(nodes=1, replicas=1, part_power=2, port=0), Fs())
    modules = [
        f"objstore.cli.{each.module}" for each in BY_NAME.values() if each.module.startswith(("objects.", "iam."))
    ]
    script = f"import sys, {', '.join(modules)}; from objstore.cli.main import main; main(['ls']); print(*sys.modules)"
    environ = {**os.environ, "OBJSTORE_CLUSTER": str(tmp_path / "c")}
    done = subprocess.run([sys.executable, "-c", script], env=environ, capture_output=True, text=True, check=True)
    assert "/auth/v1.0" in done.stderr and "objstore.cli.objects.bucket" in done.stdout.split()
    assert not [name for name in done.stdout.split() if HEAVY.match(name)]
