"""The health problems that damage markers and known losses cause. This module does no I/O."""

from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path

from objstore.cluster.health.rules import ClusterHealth, ClusterSnapshot, HealthProblem
from objstore.core.account_names import short_account
from objstore.core.names import quoted
from objstore.core.policy import Policies
from objstore.ring.model import Ring
from objstore.runtime.disk.damage_census import MARKED_COUNTED, kind_of_datadir
from objstore.runtime.disk.damage_markers import UNKNOWN_HASH
from objstore.runtime.disk.minio_drives import LOSSES_FILE

_NOUNS = {"account": "account listing", "container": "bucket listing", "object": "object"}
_BUCKETS_NAMED = 3


def spare_copies(rings: Mapping[str, Ring], policies: Policies | None) -> dict[str, int]:
    """Returns for each data directory how many replicas or fragments there are beyond those that a read needs."""
    needed = {each.ring_name: each.erasure.data_fragments for each in policies or () if each.erasure is not None}
    return {
        "{}s{}{}".format(*name.partition("-")): int(ring.replica_count) - needed.get(name, 1)
        for name, ring in rings.items()
    }


def damage_problems(facts: ClusterSnapshot, losses: Mapping[str, int]) -> Iterator[HealthProblem]:
    """losses: The result of read_losses(). Other machines report only a number, so their damage is never a risk."""
    drive_counts = Counter(each for disk in facts.disks for each in disk.damaged)
    for disk in (each for each in facts.disks if each.damaged):
        is_at_risk = any(drive_counts[each] >= facts.spare_copies.get(each[0], 0) for each in disk.damaged)
        severity = ClusterHealth.DATA_AT_RISK if is_at_risk else ClusterHealth.DEGRADED
        counts = Counter(_noun_of(datadir) for datadir, _ in disk.damaged)
        unknown = {_noun_of(datadir) for datadir, hash_hex in disk.damaged if hash_hex == UNKNOWN_HASH}
        amounts = [_counted(count, noun) for noun, count in sorted(counts.items()) if noun not in unknown]
        if unknown:
            kinds = {"objects" if noun == "object" else "listings" for noun in unknown}
            amounts.append(f"an unknown number of {' and '.join(sorted(kinds))}")
        text = f"drive {disk.node}/{disk.device} has damaged or lost its copy of {' and '.join(amounts)}"
        text += "; no spare copy is left" * is_at_risk
        if is_at_risk and unknown:
            command = "objstore check" + " --accept-loss" * (unknown != {"object"})
            text += f", so its backfill and any move of its data wait for {command}"
        yield HealthProblem(severity, "damaged", disk.node, text)
    for node, count in facts.others.damaged.items():
        text = f"node {node} knows of {_counted(count, 'damaged or lost item')}"
        yield HealthProblem(ClusterHealth.DEGRADED, "damaged", node, text)
    if losses:
        names = ", ".join(quoted(short_account(each)) or "unknown buckets" for each in sorted(losses)[:_BUCKETS_NAMED])
        more = f" and {len(losses) - _BUCKETS_NAMED} more" * (len(losses) > _BUCKETS_NAMED)
        text = f"the last check could not read {_counted(sum(losses.values()), 'item')} of {names}{more}"
        yield HealthProblem(ClusterHealth.DATA_AT_RISK, "damaged", "", text)


def unmoved_problem(node: str, folder: Path) -> HealthProblem:
    """folder: The hidden folder on a drive whose takeover has left keys in MinIO's files."""
    text = f"some keys have not been moved out of MinIO's files, and get 503; see {folder / LOSSES_FILE}"
    return HealthProblem(ClusterHealth.DATA_AT_RISK, "unmoved", node, text)


def _noun_of(datadir: str) -> str:
    return _NOUNS.get(kind_of_datadir(datadir), "item")


def _counted(count: int, noun: str) -> str:
    return f"{'at least ' * (count >= MARKED_COUNTED)}{count:,} {noun}{'s' * (count != 1)}"
