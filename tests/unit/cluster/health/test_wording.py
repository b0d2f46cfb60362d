"""The problems that status and the console show need no knowledge of rings and daemons."""

import re

import pytest

from objstore.backend.daemon.failure_history import LastingFailures
from objstore.cluster.health.diagnosis import PHRASE_STEPS, STEPS
from objstore.cluster.health.rules import (
    ClusterSnapshot,
    DaemonSnapshot,
    DriveSnapshot,
    MissingReplicas,
    ProcessSnapshot,
    ReplicationSnapshot,
    health_problems,
)
from objstore.cluster.health.wording import daemon_work, with_short_accounts
from objstore.runtime.config.factories import DAEMON_GROUP, installed

KINDS = ("account", "container", "object")
INTERNAL = re.compile(r"AUTH_|container|partition|handoff|-server|\b(replicator|reconstructor|auditor|updater|reaper)")


def test_no_problem_and_no_fix_has_an_internal_word():
    names = installed().names(DAEMON_GROUP)
    facts = ClusterSnapshot(
        processes=tuple(ProcessSnapshot(f"{kind}-server", "n1", "waiting") for kind in (*KINDS, "proxy")),
        daemons=(
            *(
                DaemonSnapshot("n1", name, "running", 0, 1, 30, False, lasting=LastingFailures(0, 1e12, False))
                for name in names
            ),
            DaemonSnapshot("n2", "object-replicator", "running", 0, 1, 30, True, handoffs=3),
        ),
        disks=(DriveSnapshot("n1", "d1", pending=5, pending_oldest_s=0, stale_partitions=2),),
        replication=tuple(ReplicationSnapshot("n1", kind, 0) for kind in KINDS),
        copies=tuple(MissingReplicas(ring, 3, {2: 1}) for ring in (*KINDS, "object-1")),
    )
    texts = [problem.text for problem in health_problems(facts, 10**6)]
    assert len(set(texts)) == 4 + len(names) + 1 + 2 + 3 + 4
    texts += [*STEPS.values(), *(step for steps in PHRASE_STEPS.values() for step in steps.values())]
    assert not [text for text in texts if INTERNAL.search(text) or any(name in text for name in names)]


@pytest.mark.parametrize(
    ("count", "share"), [(1024, "all of"), (1023, "about 99% of"), (512, "about 50% of"), (10, "less than 1% of")]
)
def test_missing_replicas_are_a_share_of_the_data(count, share):
    facts = ClusterSnapshot(copies=(MissingReplicas("container", 3, {2: count}, partition_count=1024),))
    (problem,) = health_problems(facts, 0)
    assert problem.text == f"{share} the bucket listings have 2 of 3 replicas available"


def test_a_daemon_with_several_processes_is_named_by_its_work():
    assert daemon_work("container-replicator #1") == "the replication of bucket listings (process 1)"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("PUT /v1/AUTH_ann/box/key: status 503", "PUT ann/box/key: status 503"),
        ("'AUTH_ann/box' is busy", "'ann/box' is busy"),
        ("box/AUTH_key and MY_AUTH_key", "box/AUTH_key and MY_AUTH_key"),
    ],
)
def test_quoted_errors_name_accounts_as_users_do(text, shown):
    assert with_short_accounts(text) == shown
