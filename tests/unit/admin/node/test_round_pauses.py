"""The end of a move frees space, so the rounds that look for it follow each other quickly while they are cheap."""

import pytest

from objstore.admin.node import steps
from objstore.cluster.agent.distribution import ROUND_EVERY_S
from objstore.cluster.state.ring_manifest import RingManifest


@pytest.mark.parametrize(
    ("is_moving", "round_s", "expected_s"),
    [(False, 0.01, ROUND_EVERY_S), (True, 0.01, 1), (True, 0.2, 4), (True, 30, ROUND_EVERY_S)],
)
def test_the_pause_is_short_during_a_move(tmp_path, monkeypatch, is_moving, round_s, expected_s):
    monkeypatch.setattr(steps, "read_manifest", lambda etc, fs: RingManifest(is_moving=is_moving))
    assert steps.round_pause_s(tmp_path, round_s) == expected_s


def test_a_damaged_manifest_does_not_end_the_rounds(tmp_path):
    (tmp_path / "rings.json").write_text("{")
    assert steps.round_pause_s(tmp_path, 0) == ROUND_EVERY_S
