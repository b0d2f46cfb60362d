"""The flushes of the drives' caches that a request waits for, so that an increase is noticed.

The cluster is that of `objstore up` on simulated hard disks with XFS, without its daemons. A count is the sum over all
drives. It is the lowest of several requests, which leaves out merges, reports and the file system's own work.

    python -m pytest tests/cluster/test_flush_counts.py -s            prints the current counts
"""

import hashlib
from base64 import b64encode
from contextlib import ExitStack, closing
from http.client import HTTPConnection

import pytest

from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, like_a_newcomers
from tests.support.hard_disks import HardDisk
from tests.support.s3 import signed_headers

LIMITS = """
                                 single   replicas        2+2
PutObject                             2          6         12
PutObject, If-None-Match              3          9         16
PutObject, 5 MiB                      5         15         36
DeleteObject                          2          6          8
DeleteObjects, 100 keys               2          7          8
CreateBucket                          3          9         12
DeleteBucket                          5         15         20
"""
LAYOUTS = {"single": (1, ()), "replicas": (4, ()), "2+2": (4, ("--policy", "main:2+2"))}
MARGINS = {"DeleteObjects, 100 keys": 2.0}
"""Timing decides which keys share a batch."""
_USER, _REQUESTS, _SMALL = "admin:admin", 12, b"x" * 4096


def count_flushes(cluster, disks, connection):
    """Yields each operation with its count."""
    signer, host = Signer(_USER, cluster.key(_USER)), "{}:{}".format(*cluster.address)

    def send(method, target, body=b"", **more):
        before = sum(each.work()["flushes"] for each in disks)
        headers = signed_headers(signer, host, method, target, body)
        connection.request(method, target, body, headers | {name.replace("_", "-"): it for name, it in more.items()})
        response = connection.getresponse()
        assert b"<Error>" not in (text := response.read()) and response.status < 300, (method, target, text)
        return sum(each.work()["flushes"] for each in disks) - before

    def fewest(method, target, body=b"", **more):
        return min(send(method, target.format(number), body, **more) for number in range(_REQUESTS))

    def delete_many(number):
        keys = [f"many-{number}-{each}" for each in range(100)]
        for key in keys:
            send("PUT", f"/data/{key}")
        body = f"<Delete>{''.join(f'<Object><Key>{key}</Key></Object>' for key in keys)}</Delete>".encode()
        return send("POST", "/data?delete", body, content_md5=b64encode(hashlib.md5(body).digest()).decode())

    send("PUT", "/data")
    for number in range(20):  # The first messages to a server travel by HTTP.
        send("PUT", f"/data/first-{number}", _SMALL)
    yield "PutObject", fewest("PUT", "/data/small-{}", _SMALL)
    yield "PutObject, If-None-Match", fewest("PUT", "/data/new-{}", _SMALL, if_none_match="*")
    yield "PutObject, 5 MiB", fewest("PUT", "/data/large-{}", bytes(5 << 20))
    yield "DeleteObject", fewest("DELETE", "/data/small-{}")
    yield "DeleteObjects, 100 keys", min(map(delete_many, range(2)))
    yield "CreateBucket", fewest("PUT", "/bucket-{}")
    yield "DeleteBucket", fewest("DELETE", "/bucket-{}")


@pytest.mark.long
@pytest.mark.parametrize("layout", LAYOUTS)
def test_no_request_waits_for_more_flushes_than_the_table_allows(tmp_path, layout):
    count, options = LAYOUTS[layout]
    with ExitStack() as stack:
        disks = [stack.enter_context(HardDisk(tmp_path / f"d{number}")) for number in range(count)]
        drives = "--nodes", "1", "--replicas", str(min(count, 3)), "--drives", *(str(each.path) for each in disks)
        cluster = like_a_newcomers(tmp_path / "cluster", *options, *drives)
        stack.callback(cluster.close)
        cluster.init().wait_for_slow_nodes()
        connection = HTTPConnection(*cluster.start("--no-daemons").address, timeout=PATIENCE_S)
        found = dict(count_flushes(cluster, disks, stack.enter_context(closing(connection))))
    print(f"\n{layout}: {found}")
    rows = [line.rsplit(maxsplit=len(LAYOUTS)) for line in LIMITS.splitlines()[2:]]
    limits = {operation: int(counts[list(LAYOUTS).index(layout)]) for operation, *counts in rows}
    assert found.keys() == limits.keys()
    assert not {name: count for name, count in found.items() if count > limits[name] * MARGINS.get(name, 1.0)}
