"""The lines that `objstore ring push` prints for the nodes."""

import io
from types import SimpleNamespace

import pytest

from objstore.cli.cluster import ring
from objstore.cli.terminal import FAILED, Terminal
from objstore.cluster.state.node_state import ObservedNode
from objstore.cluster.state.ring_install import RingState


@pytest.mark.parametrize(
    ("problem", "line"),
    [
        ("n2: 10.0.0.2:6100: Connection refused", "  n2: 10.0.0.2:6100: Connection refused"),
        ("n2 did not respond in time", "  n2: did not respond in time"),
        ("n22 is the ring coordinator", "  n2: n22 is the ring coordinator"),
    ],
)
def test_a_node_with_a_problem_is_named_once(problem, line):
    node = ObservedNode("n2", "10.0.0.2", None, RingState(1, {}), problem)
    view = SimpleNamespace(holder="n1", version=1, digests={}, nodes=[node], foreign=())
    output = io.StringIO()
    assert ring._print_push_result(view, False, Terminal(output, io.StringIO(), {})) == FAILED
    assert output.getvalue().splitlines()[1:] == [line]
