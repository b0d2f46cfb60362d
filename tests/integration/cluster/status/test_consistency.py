"""The consistency guarantee that `objstore status` reports."""

import pytest

from objstore.cluster.health.rules import ClusterHealth, HealthProblem
from objstore.cluster.status import consistency


@pytest.mark.parametrize(
    ("chosen", "by_policy", "what", "expected"),
    [
        ("strong", {"gold": "strong"}, "full", ["strong: "]),
        ("available", {"gold": "available"}, "ring", ["available: "]),
        ("strong", {"gold": "available"}, "full", ["strong: ", "policy gold are available"]),
        ("available", {"gold": "strong"}, "full", ["available: ", "gold are strong"]),
        ("strong", {}, "ring", ["strong: ", "the same rings"]),
        ("strong", {}, "votes", ["strong: "]),
    ],
)
def test_sentences(chosen, by_policy, what, expected):
    found = consistency.consistency_lines(chosen, by_policy, [HealthProblem(ClusterHealth.DEGRADED, what, "n1", "")])
    assert all(part in sentence for part, sentence in zip(expected, found, strict=True)), found
