"""Replays every recorded conversation between servers, with our servers as receivers.

There is one test per recorded operation. Operations depend on each other, so a module-wide fixture plays all of them
in the recorded order, and each test checks its own part.
"""

from pathlib import Path

import pytest

from tests.functional.servers import running
from tests.replay.wire import backend
from tests.replay.wire.beforehand import earlier_objects
from tests.replay.wire.lines import load
from tests.replay.wire.sink import Sink

pytestmark = pytest.mark.cluster

VECTORS = Path(__file__).parents[1] / "vectors" / "wire"
SECRETS = {"prefix": "wire-prefix", "suffix": "wire-suffix"}
DEVICES = ("sdb1", "sdb2", "sdb3", "sdb4")
# In the order of the recording; what clients do in `updater` only makes the state that the updaters and the
# direct requests find.
FILES = (
    "account", "container", "object", "updater", "expirer", "footers", "direct-object", "direct-container",
    "direct-account",
)  # fmt: skip


def moment(operation):
    """When an operation was recorded, to the second; stable within a file."""
    return next((line.response.header("date")[17:25] for line in operation[1] if line.response.header("date")), "")


RECORDED = [each for name in FILES for each in backend.operations(load(VECTORS / f"{name}.jsonl"))]
# Only Swift sends a PUT with footers, or a row that creates its container.
ONLY_OF_SWIFT = ("footers.enc-", "direct-container.row-put-autocreate")
OPERATIONS = sorted((each for each in RECORDED if not each[0].startswith(ONLY_OF_SWIFT)), key=moment)
# Uploaded without a tap: what filters join, and what first needs it.
EARLIER = list(earlier_objects(OPERATIONS))
NEEDS_EARLIER = "footers.slo-put"
BACKEND_IDS = [
    name
    for name, lines in OPERATIONS
    if (not name.startswith("updater.") or lines[0].sender.endswith("-updater"))
    and any(not line.service.startswith("proxy") for line in lines)
]


@pytest.fixture(scope="module")
def backend_results(tmp_path_factory):
    folder = tmp_path_factory.mktemp("wire")
    results = {}
    with running(folder, devices=DEVICES, **SECRETS) as servers, Sink() as sink:
        for name, lines in OPERATIONS:
            if name == NEEDS_EARLIER:
                assert {each.put_to_server(servers.addresses["object"]) for each in EARLIER} == {201}
            results[name] = backend.play(lines, servers, sink)
    return results


@pytest.mark.parametrize("operation", BACKEND_IDS)
def test_our_servers_answer_as_recorded(operation, backend_results):
    wrong = [result.report() for result in backend_results[operation] if result.differences]
    assert not wrong, "\n".join(wrong)
