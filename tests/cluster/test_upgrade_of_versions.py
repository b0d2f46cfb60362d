"""A process with the upgrade's own pipeline converts a bucket of a real cluster, and is killed on the way."""

import subprocess
import sys

import pytest

from objstore.migrate.upgrade.buckets import converting_proxy
from objstore.migrate.upgrade.machine import Machine
from tests.support import encryption
from tests.support.cluster import Cluster, objstore
from tests.support.linked_buckets import LinkWriter
from tests.support.versioned_bucket import VERSIONS_OF_KEY, check

pytestmark = [pytest.mark.cluster, pytest.mark.long]
CONVERT = """
import os, signal, sys
from itertools import count
from pathlib import Path
from objstore.cluster.local.identity import identity_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.inifile import IniFile
from objstore.http.client.peer_identity import calling_as
from objstore.migrate.upgrade.versions import convert_versions
from objstore.admin.node.assembly import internal_pipeline
from objstore.runtime.process import shutdown

etc, bucket, last, numbers = Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]), count(1)
def on_progress(*_):
    if next(numbers) == last:
        os.kill(os.getpid(), signal.SIGKILL)
with calling_as(identity_of(load_cluster(etc))), shutdown.collecting() as hooks:
    app = internal_pipeline(IniFile(etc, {}), etc, filters=("versioned_writes", "symlink"), decrypts=True)
    print(convert_versions(app, "AUTH_admin", bucket, on_progress))
    shutdown.run(hooks)
"""


def convert(cluster, bucket, killed_after=0):
    words = [sys.executable, "-c", CONVERT, cluster.directory.etc, bucket, str(killed_after)]
    return subprocess.run(words, capture_output=True, text=True, timeout=600)


def fill_with_links(cluster, bucket, key_count):
    """Returns the body of each key's versions, by key and id."""
    assert cluster.request("PUT", f"/{bucket}")[0] == 201
    written = {}
    with converting_proxy(Machine.of(cluster.directory)) as app:
        links = LinkWriter(app, "AUTH_admin", bucket)
        for number in range(key_count * VERSIONS_OF_KEY):
            key, body = f"{number % key_count:03}", b"%d" % number * (1 if number else 1_100_000)
            assert cluster.request("PUT", f"/{bucket}/{key}", body)[0] == 201
            written[f"/{bucket}/{key}", links.add_version(key).normal] = body
        links.finish()
    return written


def test_a_killed_conversion_of_encrypted_versions_is_resumed(tmp_path):
    cluster = Cluster(tmp_path, nodes=3, reads_drives=True, combines_daemons=True)
    encryption.configure(cluster)
    with cluster:
        written = fill_with_links(cluster, "b", 50)
        cluster.stop()
        cluster.start()
        assert convert(cluster, "b", killed_after=3).returncode == -9
        status, _, body = cluster.request("GET", "/b/049")
        assert (status, b"objstore upgrade" in body) == (503, True)
        done = convert(cluster, "b")
        assert (done.stdout, done.stderr) == ("[]\n", "")
        check(cluster, "b", written)
        assert cluster.request("GET", "/b/049", query="?symlink=get")[2] == b"149"
        cluster.assert_no_traceback()


def test_the_command_finds_a_bucket_with_links_that_no_record_names(tmp_path):
    """`objstore check --repair` can restore the settings of such a bucket."""
    with Cluster(tmp_path, nodes=1, replicas=1, combines_daemons=True) as cluster:
        written = fill_with_links(cluster, "b", 2)
        cluster.stop()
        cluster.start()
        status, _, body = cluster.request("GET", "/b/001")
        assert (status, b"objstore upgrade" in body) == (503, True)
        code, output, error = objstore("upgrade", cluster.directory.root)
        assert (code, "converting the versions of 1 bucket" in output) == (0, True), output + error
        check(cluster, "b", written)
        assert objstore("upgrade", cluster.directory.root)[:2] == (0, "The store has the present format.\n")
