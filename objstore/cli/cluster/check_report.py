"""The text of `objstore check`: its progress, its report, and the plan of --accept-loss. The module is pure."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from objstore.admin.check.findings import CheckVerdict, FindingKind, FindingSeverity
from objstore.admin.check.run import STEPS, CheckProgress
from objstore.core.account_names import short_account
from objstore.core.sizes import describe_size

_FINDINGS_SHOWN = 10
"""The number for each kind, unless it means damage."""
_BUCKETS_SHOWN = 10
_HEADINGS = {
    FindingSeverity.DAMAGED: "Found unreadable or missing:",
    FindingSeverity.DEGRADED: "Readable, but in need of repair:",
    FindingSeverity.UNUSED: "Unused:",
}
_NOT_ACCEPTED: dict[str, str] = {FindingKind.UNREACHABLE: "must wait until all drives are in sync; see objstore status"}
_MOVE_FIRST = (
    "A later start can move them, unless .objstore-drive/not-imported says otherwise; see doc/operations/import.md."
)

Json = Mapping[str, Any]


def progress_line(progress: CheckProgress) -> str:
    text = f"[{progress.step}/{len(STEPS)}] {progress.title}"
    text += "" if progress.share is None else f": {progress.share:.0%}"
    counts = progress.counts
    if counts.get("objects"):
        text += f", {_counted(counts['objects'], 'object')}"
        return text + (f", {describe_size(counts['read_bytes'])} read" if counts.get("read_bytes") else "")
    return text + (f", {_counted(counts['rows'], 'row')}" if counts.get("rows") else "")


def report_lines(summary: Json, findings: Iterable[Json], *, is_verbose: bool) -> Iterator[str]:
    """The verdict comes last, because the findings may be many."""
    unmoved_count = 0

    def counted() -> Iterator[Json]:
        nonlocal unmoved_count
        for finding in findings:
            unmoved_count += _is_unmoved(finding)
            yield finding

    yield from _checked_lines(summary)
    yield from _space_lines(summary)
    yield from _finding_lines(summary, counted(), is_verbose)
    if summary["silent"]:
        yield from ("", "Not checked:")
        yield from (f"  {each['drive']}: {each['reason']}" for each in summary["silent"])
    yield from ("", _verdict_line(summary, unmoved_count))


def plan_lines(summary: Json, findings: Iterable[Json]) -> Iterator[str]:
    """Lists what `--accept-loss` would give up, and the damage that it would leave."""
    left, unmoved, has_heading = Counter[str](), list[str](), False
    for finding in findings:
        if _is_unmoved(finding):
            unmoved += _loss_lines(finding)
        elif finding["consequence"]:
            if not has_heading:
                has_heading = True
                yield "Lost for good:"
            yield from _loss_lines(finding)
        elif finding["severity"] == FindingSeverity.DAMAGED and not finding["is_repaired"]:
            left[_NOT_ACCEPTED.get(finding["kind"], "--repair or another run of this command deals with")] += 1
    if unmoved:
        yield from ("Still in MinIO's files:", *unmoved, f"{_MOVE_FIRST} No start moves what you give up.")
    if summary["acceptable"]:
        yield ""
        count = _counted(summary["acceptable"], "loss", "losses")
        yield f"Accepting {count} cannot be undone. First reconnect every drive that may have a copy."
        yield "Replication targets and the second site keep their copies, so you can copy those back afterwards."
    else:
        yield "No loss can be accepted yet." if left else "Nothing is known to be lost for good."
    yield from (f"Not in the plan: {_counted(count, 'finding')} that {why}." for why, count in sorted(left.items()))


def _is_unmoved(finding: Json) -> bool:
    return bool(finding["consequence"] and finding.get("is_unmoved"))


def _loss_lines(finding: Json) -> list[str]:
    first, *settings = finding["consequence"].split("\n")
    return [f"  {_finding_line(finding)}", f"    Afterwards: {first}", *(f"      {each}" for each in settings)]


def _checked_lines(summary: Json) -> Iterator[str]:
    checked, elapsed_s = summary["checked"], summary["finished_s"] - summary["started_s"]
    objects, copies = _counted(checked["objects"], "stored object"), f"{checked['copies']:,}"
    where = f"{_counted(checked['buckets'], 'bucket')} on {_counted(checked['drives'], 'drive')}"
    yield f"Checked {objects} with {copies} replicas or fragments, in {where}, in {elapsed_s:,.0f} s."
    if summary["read_percent"]:
        read = _counted(checked["read_objects"], "object")
        yield f"Read and verified {describe_size(checked['read_bytes'])}: all copies of {read}."
    else:
        yield "The bytes of the objects were not verified; --read-data does that."
    if checked["opaque"]:
        yield f"Manifests that are encrypted or unreadable, and whose segments are unknown: {checked['opaque']:,}."


def _space_lines(summary: Json) -> Iterator[str]:
    is_partial = summary["bucket"] is not None
    rows = [(each["title"], each["bytes"]) for each in summary["space"] if each["bytes"] or not is_partial]
    yield from ("", f"Space {'of the listed objects' if is_partial else 'on the drives'}, with all copies:")
    yield from _sizes([*rows, ("total", sum(size for _, size in rows))])
    if len(summary["buckets"]) > 1:
        yield from ("", "Largest buckets:")
        yield from _sizes(
            [
                (f"{short_account(each['account'])}/{each['bucket']}", each["bytes"])
                for each in summary["buckets"][:_BUCKETS_SHOWN]
            ]
        )


def _sizes(rows: Iterable[tuple[str, int]]) -> Iterator[str]:
    return (f"  {describe_size(size):>10}  {title}" for title, size in rows)


def _finding_lines(summary: Json, findings: Iterable[Json], is_verbose: bool) -> Iterator[str]:
    severity, shown = "", Counter[str]()
    for finding in findings:
        if finding["severity"] != severity:
            severity = finding["severity"]
            yield from ("", _HEADINGS[FindingSeverity(severity)])
        if is_verbose or severity == FindingSeverity.DAMAGED or shown[finding["kind"]] < _FINDINGS_SHOWN:
            shown[finding["kind"]] += 1
            yield f"  {_finding_line(finding)}"
    hidden = [(each["count"] - shown[each["kind"]], each["kind"]) for each in summary["problems"]]
    if more := ", ".join(f"{count:,} more {kind.replace('_', ' ')}" for count, kind in hidden if count):
        yield from ("", f"Not shown: {more}. --verbose and --json list all findings.")


def _finding_line(finding: Json) -> str:
    name = "/".join(filter(None, (short_account(finding["account"] or ""), finding["bucket"], finding["key"])))
    version = f"version {finding['version_id']}" if finding["version_id"] else ""
    text = f"{finding['kind'].replace('_', ' ')}: {', '.join(filter(None, (name, version, finding['item'])))}"
    text += f": {finding['detail']}" + (f"; see {', '.join(finding['drives'])}" if finding["drives"] else "")
    done = "queued for deletion" if finding["severity"] == FindingSeverity.UNUSED else "repaired"
    return text + (f" ({done})" if finding["is_repaired"] else "")


def _verdict_line(summary: Json, unmoved_count: int) -> str:
    left, repaired = Counter[str](), sum(each["repaired"] for each in summary["problems"])
    for each in summary["problems"]:
        left[each["severity"]] += each["count"] - each["repaired"]
    damaged, degraded = summary["damaged"], left[FindingSeverity.DEGRADED]
    verdict = CheckVerdict(summary["verdict"])
    text = {
        CheckVerdict.OK: "All data is there, with all its copies.",
        CheckVerdict.DEGRADED: f"All data can be read, but the check found {_counted(degraded, 'problem')}.",
        CheckVerdict.DAMAGED: f"Keys and listings whose data cannot be read: {damaged:,}.",
        CheckVerdict.INCOMPLETE: "Some drives were not checked. Run the check again when they respond.",
    }[verdict]
    if repaired:
        text += f" Repaired: {repaired:,}."
    if not summary["repair"] and summary["repairable"]:
        text += f" --repair can fix {summary['repairable']:,} of the findings."
    if lost_count := summary["acceptable"] - unmoved_count:
        text += f" Lost for good: {lost_count:,}; --accept-loss shows what giving that up means."
    if unmoved_count:
        text += f" Still in MinIO's files: {unmoved_count:,}. {_MOVE_FIRST}"
    return f"{verdict.name}: {text}"


def _counted(count: int, noun: str, plural: str = "") -> str:
    return f"{count:,} {noun if count == 1 else plural or noun + 's'}"
