"""Opens the stored directories of earlier releases, and checks what an upgrade leaves on their drives."""

import hashlib
import json
import time

from objstore.core.upgrade_steps import ALL_STEPS, RETIRED_KEYS
from objstore.migrate.upgrade.machine import Machine
from objstore.migrate.upgrade.survey import survey
from objstore.runtime.config.cluster import PACKED_MODULE, load_cluster
from objstore.runtime.disk import sql_header
from objstore.runtime.disk.sql_header import PageFormat
from tests.promises import answers, directories, everything, features
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until

CENTURY_S = 100 * 365 * 86_400
_OF_ANY_START = ("log", "run", "output", "cache", "upgrade.json", ".upgrade.lock")


def stored_cluster(name, folder):
    """Returns the stopped cluster of a stored directory. The caller has the fixture directory_ports."""
    cluster = Cluster(directories.unpack(name, folder))
    # An outdated container replica can be the last to report to the account. Only a repeated report corrects that.
    cluster.configure("container-updater", "tell_again_after", 1, kind="container")
    # The directory holds deletions that one replica has missed, and it gets older every day. After reclaim_age, the
    # replicators would drop them, and the deleted objects would reappear.
    for kind in ("account", "container", "object"):
        cluster.configure("DEFAULT", "reclaim_age", CENTURY_S, kind=kind)
    # The same goes for an upload that is still open.
    cluster.configure("account-upload-reaper", "abandoned_after_days", 0, kind="account")
    # At a single machine's pace, the audit that adds the block checksums takes minutes.
    cluster.configure("object-auditor", "cpu_percent", 0, kind="object")
    if name.endswith("-features"):
        # One process runs the daemons of four nodes. With a pass every second, they delay each other's requests.
        for kind, section, key, _ in (*everything.SETTINGS, *features.SETTINGS):
            if key.endswith("interval"):
                cluster.configure(section, key, 10, kind=kind)
    return cluster


def forget_copying(cluster):
    """Lets the drives count as in sync. Copied ones return to that only while all respond."""
    for path in [*cluster.directory.nodes.glob("*/*/votes/*"), *cluster.directory.root.glob("cache/*/votes-*")]:
        path.unlink()


def assert_same_responses(cluster, recorded):
    """Daemons first have to finish what the earlier release had left undone."""
    deadline = time.monotonic() + PATIENCE_S
    while (unlike := answers.unlike(cluster, recorded)) and time.monotonic() < deadline:
        time.sleep(0.5)
    assert not unlike, answers.described(unlike)


def assert_present_format(cluster):
    """The cluster is running. Nothing is left to confirm, convert or set."""
    settings, machine = load_cluster(cluster.directory.etc), Machine.of(cluster.directory)
    assert settings.upgrade_steps == ALL_STEPS
    text = cluster.directory.swift_conf.read_text("latin-1")
    assert text.count(PACKED_MODULE) == len(settings.policies) and not any(key in text for key in RETIRED_KEYS)
    assert not machine.old_drives()
    until(lambda: not survey(machine).buckets, "no replica of a bucket refers to links")


def await_checksums(cluster):
    def is_shown():
        return "Upgrade:" in objstore("status", cluster.directory.root)[1]

    until(lambda: not is_shown(), "the work of the upgrade has ended", patience_s=5 * PATIENCE_S, poll_s=2)
    paths = [path for drive in Machine.of(cluster.directory).drives for path in drive.path.glob("[ac]*s/*/*/*/*.db")]
    assert {sql_header.parse(path.read_bytes()).page_format for path in paths} == {PageFormat.CHECKSUMS}


def fingerprints(root, ignored=_OF_ANY_START):
    """Returns a digest of each file that an earlier release would read."""
    paths = (path for path in root.rglob("*") if path.is_file() and {*path.relative_to(root).parts}.isdisjoint(ignored))
    return {str(path.relative_to(root)): hashlib.md5(path.read_bytes()).hexdigest() for path in paths}


def status_of(cluster):
    return json.loads(objstore("status", cluster.directory.root, "--json")[1])
