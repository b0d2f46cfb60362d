"""The change that is in progress, as the field `change` of a status report, which is null if there is none.

    {"step": 2, "step_count": 3, "left_s": 300, "is_paused": false, "text": "step 2 of 3, about 5 min left"}

The first three are null if they are unknown. A change does not affect the health by itself.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.rules import RingChange, duration
from objstore.cluster.state.change_steps import WAITS_S
from objstore.cluster.state.ring_manifest import InvalidManifest, read_manifest
from objstore.runtime.disk.fs import Fs

_LEFT_MIN_S = 60
"""A step ends only after a further pass of replication, so the estimate is not shown with more precision."""
_FREEING_S = 30
"""About the time after a step in which the servers load its last rings, and remove the old replicas."""


def local_change(directory: ClusterDirectory) -> RingChange | None:
    """Returns the change if this machine changes the rings. Other nodes have it from the coordinator's view."""
    try:
        manifest = read_manifest(directory.etc, Fs())
    except InvalidManifest, OSError:
        return None
    if manifest is None or manifest.change is None:
        return None
    return RingChange(manifest.change, manifest.is_paused and (manifest.has_more or manifest.is_growing))


def change_row(
    change: RingChange | None, progress: Sequence[Mapping[str, Any]], now_s: float, *, is_reloading: bool = False
) -> dict[str, Any] | None:
    """Returns the field. `progress` is the result of progress_rows()."""
    if change is None:
        unknown = dict.fromkeys(("step", "step_count", "left_s"))
        return {**unknown, "is_paused": False, "text": "new settings are being loaded"} if is_reloading else None
    steps = change.steps
    left_s = None if change.is_paused else steps.left_s(_copying_left_s(progress), now_s)
    text = f"step {steps.step} of {steps.step_count}" if steps.step else "the data is being rearranged"
    if steps.step_count and not steps.step:
        text = f"step 1 of {steps.step_count} has yet to begin"
    if change.is_paused:
        text += ", further steps are paused"
    elif left_s is not None:
        text += f", about {duration(max(left_s, _LEFT_MIN_S))} left"
    numbers = {"step": steps.step or None, "step_count": steps.step_count or None, "left_s": left_s}
    return {**numbers, "is_paused": change.is_paused, "text": text}


def space_returns(change: RingChange | None, progress: Sequence[Mapping[str, Any]], now_s: float) -> str:
    """Describes when the drives that give up data regain space, which they do after each step."""
    if change is None or (change.steps.step > 1 and now_s - change.steps.began_s < _FREEING_S):
        return f"within about {duration(_FREEING_S)}"
    steps = change.steps._replace(step_count=change.steps.step, later_moves=0)
    if (left_s := steps.left_s(_copying_left_s(progress), now_s)) is not None:
        time_left = f"about {duration(left_s + _FREEING_S)}"
    else:
        time_left = f"no less than {duration(max(0.0, steps.began_s + WAITS_S - now_s) + _FREEING_S)}"
    return f"when step {max(1, steps.step)} has been copied, in {time_left}"


def _copying_left_s(progress: Sequence[Mapping[str, Any]]) -> int | None:
    times = [row["left_s"] for row in progress]
    return max(times) if times and None not in times else None


def change_lines(report: Mapping[str, Any]) -> list[str]:
    return [f"Change:   in progress: {report['change']['text']}"] if report.get("change") else []
