"""The progress of a change of the rings, which the coordinator records in its manifest and sends to all nodes. Pure.

{"step": 2, "step_count": 3, "moves": 700, "later_moves": 120, "began_s": 1795238410, "ms_per_move": 250,
 "added_replicas": 0}
"""

import math
from collections.abc import Sequence
from typing import NamedTuple

WAITS_S = 60
"""About what a step takes without any data, while the nodes load its rings and confirm that they are in sync."""
_EXTRAPOLATED_MAX = 4
"""A step's pace does not predict steps of more than this many times its size, because its waits vary too."""


class ChangeSteps(NamedTuple):
    """The defaults describe a change whose steps are not known.

    step: The number of the current step, from 1.
    moves, later_moves: The replicas that this step moves, and that all later ones do.
    began_s: The Unix time at which this step began.
    ms_per_move: The pace of copying in the last step that predicts others, or 0 if there was none.
    added_replicas: The replicas that each partition has gained, and that may not be filled yet.
    """

    step: int = 0
    step_count: int = 0
    moves: int = 0
    later_moves: int = 0
    began_s: int = 0
    ms_per_move: int = 0
    added_replicas: int = 0

    def followed_by(self, moves_by_step: Sequence[int], now_s: int) -> ChangeSteps:
        """Returns the record for the step that begins now, given the moves of that step and of each later one."""
        moves, *later = moves_by_step or [0]
        step = self.step + bool(moves)
        pace, copying_s = self.ms_per_move, now_s - self.began_s - WAITS_S
        # A shorter step was cut off by another change.
        if copying_s >= -WAITS_S // 2 and self.moves and self.moves * _EXTRAPOLATED_MAX >= max([moves, *later]):
            pace = max(1, 1000 * copying_s // self.moves)
        return ChangeSteps(step, step + sum(map(bool, later)), moves, sum(later), now_s, pace, self.added_replicas)

    def left_s(self, copying_left_s: int | None, now_s: float) -> int | None:
        """Estimates the time until the last step ends, or returns None if the evidence is too weak.

        copying_left_s: The measured time until the drives have the data of the current step, if it is known.
        """
        elapsed_s, later_steps = max(0.0, now_s - self.began_s), self.step_count - self.step
        copying_s, pace_s = self.ms_per_move * self.moves / 1000, self.ms_per_move / 1000
        # The sources begin one after another, so the rate of the first seconds says little.
        if self.moves and copying_left_s is not None and elapsed_s >= WAITS_S:
            copying_s = max(copying_s, elapsed_s - WAITS_S + copying_left_s)
            if self.moves * _EXTRAPOLATED_MAX * later_steps >= self.later_moves:
                pace_s = max(copying_s / self.moves, 0.001)
        if not pace_s:
            return None
        return math.ceil(max(0.0, copying_s + WAITS_S - elapsed_s) + later_steps * WAITS_S + pace_s * self.later_moves)


def steps_of(value: object) -> ChangeSteps:
    """Parses the JSON form. The record is only displayed, so an invalid one counts as unknown."""
    numbers = (
        [({"added_replicas": 0} | value).get(name) for name in ChangeSteps._fields] if isinstance(value, dict) else []
    )
    valid = [each for each in numbers if type(each) is int and 0 <= each < 1 << 62]
    return ChangeSteps(*valid) if valid == numbers else ChangeSteps()
