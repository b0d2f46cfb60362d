"""`objstore ring status` waits for rings that are on their way to the nodes, and for nothing else."""

import pytest

from objstore.cli.cluster.ring import settled_status


def report(*differs, notes=(), nodes=("n1", "n2")):
    return {"rings": [{"differs": differs}], "notes": notes, "nodes": nodes}


@pytest.mark.parametrize(
    ("reports", "pauses"),
    [
        ([report()], 0),
        ([report("n2"), report("n2"), report()], 2),
        ([report("n2", notes=["n2: Connection refused"])], 0),
        ([report("n2", nodes=())], 0),
        ([report("n2")] * 21, 20),
    ],
    ids=["equal", "step", "node down", "one machine", "never"],
)
def test_the_result_is_that_after_the_distribution(reports, pauses):
    paused = []
    assert settled_status(iter(reports).__next__, paused.append) is reports[-1] and len(paused) == pauses
