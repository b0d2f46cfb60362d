"""The checks of objstore-recon: the query that each one sends and its evaluation of the responses.

A check receives the responses of all hosts and returns human-readable lines and a value for --json. It does no I/O and
never raises because of a host's response. An unusable response counts as no result.
"""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from objstore.cli.recon.hosts import ReconHost, ReconQuery, ReconResponse, sanitize_text
from objstore.cli.recon.numbers import format_bytes, number_at, sum_auditor_stat, summary

HostResponses = Mapping[ReconHost, ReconResponse]
"""The responses to one query, from the hosts that responded."""
_BAR = 70
_POLICY_DIGITS = 4
"""The maximum number of digits in a policy index that a host reports. Longer indexes are ignored."""


@dataclass(frozen=True, slots=True)
class ReconOptions:
    """The options that affect how responses are evaluated and shown.

    hosts: The total number of hosts that were queried.
    local_digests: The MD5 of each local ring file or of swift.conf, by file name.
    """

    kind: str
    hosts: int
    is_human: bool = False
    top: int = 0
    lowest: int = 0
    jitter_s: float = 1.0
    local_digests: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ReconResult:
    """The outcome of a check. is_wrong means that some host differs from the expected state."""

    lines: list[str]
    value: object
    is_wrong: bool = False


@dataclass(frozen=True, slots=True)
class ReconCheck:
    """One check.

    name: The name of its command-line option.
    path: The request path, which may contain {kind}.
    kinds: The types of server that support the check.
    """

    name: str
    title: str
    path: str
    result: Callable[[HostResponses, ReconOptions], ReconResult]
    kinds: tuple[str, ...] = ("account", "container", "object")
    method: str = "GET"

    def question(self, kind: str) -> ReconQuery:
        return ReconQuery(self.path.format(kind=kind), self.method)


def _numbers(
    responses: HostResponses, options: ReconOptions, readers: Mapping[str, Callable[[object], float | None]]
) -> ReconResult:
    found = {name: summary([read(response.value) for response in responses.values()]) for name, read in readers.items()}
    return ReconResult(
        [each.line(name) for name, each in found.items()], {name: each.as_json() for name, each in found.items()}
    )


def _of(*keys: str) -> Callable[[object], float | None]:
    return lambda value: number_at(value, *keys)


def _total_of(entry: str, name: str) -> Callable[[object], float | None]:
    return lambda value: sum_auditor_stat(value.get(entry) if isinstance(value, Mapping) else None, name)


def async_pending(given: HostResponses, wish: ReconOptions) -> ReconResult:
    return _numbers(given, wish, {"async_pending": _of("async_pending")})


def replication(given: HostResponses, wish: ReconOptions) -> ReconResult:
    """Summarizes replication. Servers report replication_time in minutes for objects and in seconds for databases."""
    unit = "minutes" if wish.kind == "object" else "seconds"
    found = _numbers(
        given,
        wish,
        {
            "replication_failure": _of("replication_stats", "failure"),
            "replication_success": _of("replication_stats", "success"),
            f"replication_time ({unit})": _of("replication_time"),
            "replication_attempted": _of("replication_stats", "attempted"),
        },
    )
    ended = {host: number_at(response.value, "replication_last") for host, response in given.items()}
    known = sorted((last_s, host) for host, last_s in ended.items() if last_s)
    if not known:
        return found
    value = {"counts": found.value, "last": {str(host): last_s for last_s, host in known}}
    reported = [("Oldest", known[0]), ("Most recent", known[-1])]
    lines = [f"{which} completion was {_when(last_s)} by {host}." for which, (last_s, host) in reported]
    return ReconResult(found.lines + lines, value)


def updater(given: HostResponses, wish: ReconOptions) -> ReconResult:
    readers = {f"{wish.kind}_updater_sweep": _of(f"{wish.kind}_updater_sweep")}
    if wish.kind == "object":
        readers["containers_with_failures"] = _of("object_updater_stats", "failures_account_container_count")
        readers["oldest_failure_age"] = _of("object_updater_stats", "failures_oldest_timestamp_age")
    return _numbers(given, wish, readers)


def auditor(given: HostResponses, wish: ReconOptions) -> ReconResult:
    if wish.kind != "object":
        names = ("audits_passed", "audits_failed", "auditor_pass_completed", "audits_since")
        return _numbers(given, wish, {f"{wish.kind}_{name}": _of(f"{wish.kind}_{name}") for name in names})
    readers: dict[str, Callable[[object], float | None]] = {}
    for mode in ("ALL", "ZBF"):
        for name in ("audit_time", "bytes_processed", "passes", "errors", "quarantined"):
            readers[f"{mode}_{name}"] = _total_of(f"object_auditor_stats_{mode}", name)
    return _numbers(given, wish, readers)


def expirer(given: HostResponses, wish: ReconOptions) -> ReconResult:
    names = ("object_expiration_pass", "expired_last_pass")
    return _numbers(given, wish, {name: _of(name) for name in names})


def sharding(given: HostResponses, wish: ReconOptions) -> ReconResult:
    counts = ("attempted", "deferred", "failure", "success")
    readers = {f"sharding_{name}": _of("sharding_stats", name) for name in counts}
    return _numbers(given, wish, {"sharding_time": _of("sharding_time"), **readers})


def load(given: HostResponses, wish: ReconOptions) -> ReconResult:
    return _numbers(given, wish, {f"{each}_load_avg": _of(each) for each in ("1m", "5m", "15m")})


def sockstat(given: HostResponses, wish: ReconOptions) -> ReconResult:
    names = ("tcp_in_use", "orphan", "time_wait", "tcp_mem_allocated_bytes", "tcp6_in_use")
    return _numbers(given, wish, {name: _of(name) for name in names})


def driveaudit(given: HostResponses, wish: ReconOptions) -> ReconResult:
    return _numbers(given, wish, {"drive_audit_errors": _of("drive_audit_errors")})


def quarantined(given: HostResponses, wish: ReconOptions) -> ReconResult:
    readers = {f"quarantined_{kind}": _of(kind) for kind in ("accounts", "containers", "objects")}
    indexes = {
        index
        for response in given.values()
        if isinstance(response.value, Mapping) and isinstance(response.value.get("policies"), Mapping)
        for index in response.value["policies"]
        if str(index).isdecimal() and len(str(index)) <= _POLICY_DIGITS
    }
    for index in sorted(indexes, key=int):
        readers[f"quarantined_objects_{index}"] = _of("policies", index, "objects")
    return _numbers(given, wish, readers)


def damaged(given: HostResponses, wish: ReconOptions) -> ReconResult:
    def total(value: object) -> int | None:
        if not isinstance(value, Mapping):
            return None
        counts = (count for drive in value.values() if isinstance(drive, Mapping) for count in drive.values())
        return sum(each for each in counts if isinstance(each, int))

    return _numbers(given, wish, {"damaged_items": total})


def _rows(value: object) -> list[Mapping[str, object]]:
    return [row for row in value if isinstance(row, Mapping)] if isinstance(value, list) else []


def unmounted(given: HostResponses, wish: ReconOptions) -> ReconResult:
    found = {
        str(host): [sanitize_text(row.get("device")) for row in _rows(response.value)]
        for host, response in given.items()
        if _rows(response.value)
    }
    lines = [f"Not mounted: {device} on {host}" for host, devices in found.items() for device in devices]
    return ReconResult(lines or ["All drives are mounted."], found, bool(found))


class _DriveUsage(NamedTuple):
    share: float
    host: str
    device: str
    size: float
    used: float
    avail: float


def diskusage(given: HostResponses, wish: ReconOptions) -> ReconResult:
    disks = [disk for host, response in given.items() for row in _rows(response.value) if (disk := _disk(host, row))]
    if not disks:
        return ReconResult(["No hosts returned valid data."], {})
    shares = [disk.share for disk in disks]
    size, used, avail = (
        sum(each.size for each in disks),
        sum(each.used for each in disks),
        sum(each.avail for each in disks),
    )
    average = used / (used + avail)
    lines = [
        "Distribution Graph:",
        *_distribution(shares),
        f"Disk usage: space used: {format_bytes(used, wish.is_human)} of {format_bytes(size, wish.is_human)}",
        f"Disk usage: space free: {format_bytes(avail, wish.is_human)} of {format_bytes(size, wish.is_human)}",
        f"Disk usage: lowest: {min(shares):.2%}, highest: {max(shares):.2%}, avg: {average:.2%}",
    ]
    for count, title, is_highest in ((wish.top, "TOP", True), (wish.lowest, "LOWEST", False)):
        if count > 0:
            chosen = sorted(disks, reverse=is_highest)[:count]
            lines += [f"{title} {count}", *(f"{disk.share:.2%}  {disk.host:<21} {disk.device}" for disk in chosen)]
    value = {
        "size": size, "used": used, "avail": avail, "lowest": min(shares), "highest": max(shares), "average": average,
        "disks": [disk._asdict() for disk in sorted(disks, key=lambda disk: (disk.host, disk.device))],
    }  # fmt: skip
    return ReconResult(lines, value)


def _disk(host: ReconHost, row: Mapping[str, object]) -> _DriveUsage | None:
    """Parses one drive's usage. As in df, space that is reserved for root counts as neither used nor available."""
    size, used, avail = (number_at(row, key) for key in ("size", "used", "avail"))
    if not row.get("mounted") or size is None or used is None or avail is None or min(size, used, avail) < 0:
        return None
    if not used + avail:
        return None
    return _DriveUsage(used / (used + avail), str(host), sanitize_text(row.get("device")), size, used, avail)


def _distribution(shares: list[float]) -> list[str]:
    counts: dict[int, int] = {}
    for share in shares:
        counts[int(share * 100)] = counts.get(int(share * 100), 0) + 1
    most = max(counts.values())
    return [
        f"{percent:>3}% {count:>4} {'*' * max(1, _BAR * count // most)}" for percent, count in sorted(counts.items())
    ]


def digests(given: HostResponses, wish: ReconOptions) -> ReconResult:
    """Compares the hosts' files with the local ones by name. A host may have extra files, but must not lack any."""
    wrong: dict[str, list[str]] = {}
    for host, response in given.items():
        remote = response.value if isinstance(response.value, Mapping) else {}
        by_name = {str(path).rpartition("/")[2]: digest for path, digest in remote.items()}
        different = [name for name, digest in wish.local_digests.items() if by_name.get(name) != digest]
        if different:
            wrong[str(host)] = different
    lines = [f"!! {host}: {', '.join(names)}: different from the local copy" for host, names in wrong.items()]
    lines.append(_matched(len(given) - len(wrong), wish))
    return ReconResult(
        lines, {"matched": len(given) - len(wrong), "hosts": wish.hosts, "different": wrong}, bool(wrong)
    )


def servers(given: HostResponses, wish: ReconOptions) -> ReconResult:
    """Checks that the right type of server listens at each address, using the Server header (object-server/…)."""
    wrong = {}
    for host, response in given.items():
        reported = response.headers.get("server", "")
        if not reported.startswith(f"{wish.kind}-server/"):
            wrong[str(host)] = sanitize_text(reported)
    lines = [f"!! {host}: wrong server type: {reported or 'not reported'}" for host, reported in wrong.items()]
    lines.append(_matched(len(given) - len(wrong), wish))
    return ReconResult(
        lines, {"matched": len(given) - len(wrong), "hosts": wish.hosts, "different": wrong}, bool(wrong)
    )


def ahead_s(answer: ReconResponse, jitter_s: float) -> float | None:
    """Returns how far a host's clock is ahead of the local one, from its response to /recon/time.

    The result is 0 if the host's time is between the local times before and after the request, within the jitter. It is
    None if the response contains no time.
    """
    remote_s = number_at({"time": answer.value}, "time")
    if remote_s is None:
        return None
    if remote_s < answer.begun_s - jitter_s:
        return remote_s - answer.begun_s
    return remote_s - answer.ended_s if remote_s > answer.ended_s + jitter_s else 0


def clocks(given: HostResponses, wish: ReconOptions) -> ReconResult:
    """Reports the hosts whose clocks differ from the local clock."""
    ahead: dict[str, float | None] = {}
    for host, response in given.items():
        off_s = ahead_s(response, wish.jitter_s)
        if off_s != 0:
            ahead[str(host)] = off_s
    lines = [
        f"!! {host}: " + ("did not report its time" if off is None else f"its clock is {abs(off):.1f} s {_side(off)}")
        for host, off in ahead.items()
    ]
    lines.append(_matched(len(given) - len(ahead), wish))
    return ReconResult(lines, {"matched": len(given) - len(ahead), "hosts": wish.hosts, "off_s": ahead}, bool(ahead))


def versions(given: HostResponses, wish: ReconOptions) -> ReconResult:
    by_version: dict[str, list[str]] = {}
    for host, response in given.items():
        version = response.value.get("version") if isinstance(response.value, Mapping) else None
        by_version.setdefault(sanitize_text(version or "unknown"), []).append(str(host))
    lines = [f"{version}: {len(named)} hosts ({', '.join(named[:5])})" for version, named in sorted(by_version.items())]
    return ReconResult(lines, by_version)


def _matched(count: int, options: ReconOptions) -> str:
    return f"{count}/{options.hosts} hosts matched, {options.hosts - count} error[s] while checking hosts."


def _side(off_s: float) -> str:
    return "ahead" if off_s > 0 else "behind"


def _when(seconds: float) -> str:
    try:
        return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(seconds))
    except ValueError, OverflowError, OSError:
        return f"{seconds:.0f}"


CHECKS = (
    ReconCheck("async", "async pendings", "/recon/async", async_pending, ("object",)),
    ReconCheck("replication", "replication", "/recon/replication/{kind}", replication),
    ReconCheck("updater", "updater times", "/recon/updater/{kind}", updater, ("container", "object")),
    ReconCheck("auditor", "auditor stats", "/recon/auditor/{kind}", auditor),
    ReconCheck("expirer", "expirer", "/recon/expirer/{kind}", expirer, ("object",)),
    ReconCheck("sharding", "sharding", "/recon/sharding", sharding, ("container",)),
    ReconCheck("unmounted", "unmounted drives", "/recon/unmounted", unmounted),
    ReconCheck("diskusage", "disk usage", "/recon/diskusage", diskusage),
    ReconCheck("load", "load averages", "/recon/load", load),
    ReconCheck("quarantined", "quarantine", "/recon/quarantined", quarantined),
    ReconCheck("damaged", "damaged items", "/recon/damaged", damaged),
    ReconCheck("md5", "ring md5sums", "/recon/ringmd5", digests),
    ReconCheck("md5", "swift.conf md5sum", "/recon/swiftconfmd5", digests),
    ReconCheck("validate-servers", "server type", "/", servers, method="OPTIONS"),
    ReconCheck("sockstat", "sockets", "/recon/sockstat", sockstat),
    ReconCheck("driveaudit", "drive-audit errors", "/recon/driveaudit", driveaudit),
    ReconCheck("time", "clocks", "/recon/time", clocks),
    ReconCheck("swift-versions", "versions", "/recon/version", versions),
)
