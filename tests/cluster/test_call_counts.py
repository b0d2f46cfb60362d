"""The number of Python calls for the common requests, so that an increase is noticed.

The cluster is that of `objstore up`, without its daemons. Each request has an object of 4 KiB of its own, or lists
five of them. A function counts with the fewest of its calls in five requests, which leaves out periodic work.

    python -m pytest tests/cluster/test_call_counts.py -s                     prints the current table
    SHOW="S3 GET" python -m pytest tests/cluster/test_call_counts.py -s       and the functions of this row
"""

import marshal
import os
import signal
import sys
from collections import Counter
from contextlib import closing
from functools import reduce
from http.client import HTTPConnection
from operator import and_

import pytest

from tests.s3.signing import Signer
from tests.support import counting_command
from tests.support.cluster import PATIENCE_S, like_a_newcomers, until
from tests.support.object_lock import versioning
from tests.support.s3 import signed_headers

LIMITS = """
                      plain proxy      plain servers    versioned proxy  versioned servers
S3 PUT                        937               1143               1056               1299
S3 GET                        515                  -                622                  -
S3 HEAD                       507                  -                614                  -
S3 listing                    907                  -                934                  -
S3 DELETE                     797               1194                995               1356
Swift PUT                     807               1143                930               1299
Swift GET                     431                  -                540                  -
Swift HEAD                    423                  -                532                  -
Swift listing                 687                  -                747                  -
Swift DELETE                  706               1194               1210               1356
"""
MARGINS = {"proxy": 1.05, "servers": 1.2}
"""The standard library makes other calls in each version of Python. In the servers, timing also decides whether a
database is still open, and whether it is busy."""
COLUMNS = [(kind, part) for kind in ("plain", "versioned") for part in ("proxy", "servers")]
_PARTS = {"proxy": "proxy", "object": "servers", "container": "servers", "account": "servers"}
_USER = "admin:admin"
_REQUESTS = 5
_SHOWN = 25
_BODY = b"x" * 4096


class CountedCluster:
    """A client of a cluster that runs counting_command.py."""

    def __init__(self, cluster, folder, connection):
        self._folder, self._connection = folder, connection
        self._host = "{}:{}".format(*cluster.address)
        self._signer, self._login = Signer(_USER, cluster.key(_USER)), cluster.login(_USER)
        self._parts = {each.pid: _PARTS[each.role] for each in cluster.processes() if each.role in _PARTS}

    def send(self, api, method, target, body=b""):
        if api == "S3":
            headers = signed_headers(self._signer, self._host, method, target, body)
        else:
            target, headers = self._login.path + target, {"X-Auth-Token": self._login.token}
        self._connection.request(method, target, body, headers)
        response = self._connection.getresponse()
        text = response.read()
        assert response.status < 300, (method, target, text)

    def measure(self, api, method, targets, body=b""):
        """Returns the calls of a typical request, for the proxy and the servers, by function."""
        self._collect()
        requests = []
        for target in targets:
            self.send(api, method, target, body)
            requests.append(self._collect())
        # The servers have no part in a local read, and their work for a listing depends on when they merge its rows.
        parts = ("proxy", "servers") if method in ("PUT", "DELETE") else ("proxy",)
        return {part: reduce(and_, [each[part] for each in requests]) for part in parts}

    def _collect(self):
        found = {part: Counter() for part in self._parts.values()}
        for pid in self._parts:
            os.kill(pid, signal.SIGUSR1)
        for pid, part in self._parts.items():
            file = self._folder / str(pid)
            until(file.exists, f"process {pid} reports its calls", poll_s=0.001)
            found[part].update(marshal.loads(file.read_bytes()))
            file.unlink()
        return found


def use_bucket(client, api, kind):
    """Yields each operation with its calls."""
    bucket = f"/{api.lower()}-{kind}"
    client.send("S3", "PUT", bucket)
    if kind == "versioned":
        client.send("S3", "PUT", f"{bucket}?versioning", versioning("Enabled"))
    keys = [f"{bucket}/folder/{number}" for number in range(_REQUESTS)]
    yield "PUT", client.measure(api, "PUT", keys, _BODY)
    yield "GET", client.measure(api, "GET", keys)
    yield "HEAD", client.measure(api, "HEAD", keys)
    query = "list-type=2" if api == "S3" else "format=json"
    yield "listing", client.measure(api, "GET", [f"{bucket}?{query}"] * _REQUESTS)
    yield "DELETE", client.measure(api, "DELETE", keys)


def count_calls(cluster, folder, python=sys.executable):
    """Starts a cluster, and returns the calls by operation, column and function."""
    cluster.init().wait_for_slow_nodes()
    # On a busy machine, one round of reports to the account can overlap all requests of a row.
    cluster.configure("app:container-server", "report_interval", 0, kind="container")
    cluster.program = (python, counting_command.__file__, folder)
    found = {}
    with (
        closing(cluster),
        closing(HTTPConnection(*cluster.start("--no-daemons").address, timeout=PATIENCE_S)) as connection,
    ):
        client = CountedCluster(cluster, folder, connection)
        for number in range(20):  # The first messages to a server travel by HTTP.
            client.send("S3", "PUT", f"/first-{number % 3}" + f"/{number}" * (number >= 3))
        for api in ("S3", "Swift"):
            for kind in ("plain", "versioned"):
                for operation, parts in use_bucket(client, api, kind):
                    found.setdefault(f"{api} {operation}", {}).update({(kind, part): parts[part] for part in parts})
    return found


@pytest.fixture(scope="module")
def calls(tmp_path_factory):
    found = count_calls(like_a_newcomers(tmp_path_factory.mktemp("cluster")), tmp_path_factory.mktemp("calls"))
    print(f"\n{table_of(found)}")
    for column, functions in found.get(os.environ.get("SHOW"), {}).items():
        print(f"\n{' '.join(column)}:\n{_listed(functions.most_common())}")
    return found


def table_of(calls):
    """Returns the counts in the form of LIMITS."""
    rows = [("", [" ".join(column) for column in COLUMNS])]
    for operation, cells in calls.items():
        rows.append((operation, [cells[column].total() if column in cells else "-" for column in COLUMNS]))
    return "\n".join(f"{operation:14}" + "".join(f"{cell:>19}" for cell in cells) for operation, cells in rows)


def _listed(functions):
    return "\n".join(f"{count:6} {name}" for name, count in functions)


@pytest.mark.parametrize("column", COLUMNS, ids=" ".join)
def test_no_request_needs_more_calls_than_the_table_allows(calls, column):
    rows = [line.rsplit(maxsplit=len(COLUMNS)) for line in LIMITS.splitlines()[2:]]
    cells = {operation: counts[COLUMNS.index(column)] for operation, *counts in rows}
    limits = {operation: int(cell) for operation, cell in cells.items() if cell != "-"}
    assert {operation for operation in calls if column in calls[operation]} == limits.keys()
    excesses = [
        f"{operation}: {functions.total()} calls instead of {limit}\n{_listed(functions.most_common(_SHOWN))}"
        for operation, limit in limits.items()
        if (functions := calls[operation][column]).total() > limit * MARGINS[column[1]]
    ]
    if excesses:
        pytest.fail("\n".join(excesses), pytrace=False)
