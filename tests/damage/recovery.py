"""Ends a run beyond tolerance as an operator would, and verifies that the store is then healthy and consistent."""

from collections.abc import Iterator
from hashlib import md5
from urllib.parse import quote
from xml.etree.ElementTree import fromstring

from tests.damage.cluster import KEYS, REPLICATORS, SimulatedDirectory
from tests.damage.judge import Judge, Probe
from tests.damage.store import BUCKETS, EXPIRING
from tests.s3.signing import Signer
from tests.sim.host import HOST
from tests.support.store_check import line_of, problems_in

_ACCEPTANCES_MAX = 3
"""A rebuilt listing, or an older version that has returned, can reveal further losses."""
_OWNER = Signer(*KEYS)


def problems_after_recovery(cluster: SimulatedDirectory, judge: Judge) -> Iterator[str]:
    judge.expected.unjudged |= set(EXPIRING)  # The lifecycle rules act only now, and may have taken some steps.
    judge.violations, judge.failures = [], []
    accepted = _repair_and_accept(cluster)
    if any(kind == "damaged" for kind, _ in cluster.status()):  # Compaction has met a damaged record.
        accepted += _repair_and_accept(cluster)
    yield from (f"check: {each}" for each in problems_in(cluster.check(), ignored=("unused", "stray_file")))
    yield from (f"status: {text}" for kind, text in cluster.status() if kind != "quarantined")
    judge.read_everything()
    yield from (f"{each.request}: {each.text}" for each in judge.failures)
    # Only what the plan has named may differ from the model. The system's own objects concern every bucket.
    if all(each["bucket"] in BUCKETS for each in accepted):
        names = {each["key"] or f"/{each['bucket']}" for each in accepted}
        totals = {f"totals s3:/{each['bucket']}" for each in accepted}
        yield from (each.text for each in judge.violations if not any(name in each.text for name in names | totals))
    for name, bucket in judge.expected.models[-1].sites[0].items():
        yield from _listing_problems(judge, name, set(bucket.keys))


def _repair_and_accept(cluster: SimulatedDirectory) -> list[dict]:
    """Returns the findings whose loss was accepted."""
    report, accepted = cluster.check(repairs=True), []
    for _ in range(_ACCEPTANCES_MAX):
        if report["verdict"] in ("ok", "incomplete"):
            break
        if report["acceptable"]:
            plan, report = cluster.accept_losses()
            accepted += plan
        else:
            _let_daemons_work(cluster)
            report = cluster.check(repairs=True)
    for each in accepted:
        HOST.trace(f"accepted {line_of(each)}: {each['consequence']}")
    _let_daemons_work(cluster)
    return accepted


def _let_daemons_work(cluster: SimulatedDirectory) -> None:
    for daemons in (REPLICATORS, None):
        cluster.skip(120.0)
        cluster.run_daemons(daemons)
    cluster.run_daemons(["container-updater"])  # The sharder may have merged shards that the losses have emptied.


def _listing_problems(judge: Judge, bucket: str, keys: set[str]) -> Iterator[str]:
    """Compares the listings of a bucket with reads of its keys and versions."""

    def get(target: str):
        return judge.send(Probe(_OWNER, "GET", target))

    listing = get(f"/{bucket}")
    if listing.status != 200:
        yield f"the listing of {bucket} gets {listing.status}"
        return
    sizes = {
        each.findtext("{*}Key"): int(each.findtext("{*}Size"))
        for each in fromstring(listing.body).findall("{*}Contents")
    }
    for key in sorted(keys | sizes.keys()):
        found = get(f"/{bucket}/{quote(key)}")
        if (len(found.body) if found.status == 200 else found.status) != sizes.get(key, 404):
            yield f"{key} is listed with {sizes.get(key)} bytes, but a read gets {found.status} with {len(found.body)}"
    for each in fromstring(get(f"/{bucket}?versions").body).findall("{*}Version"):
        key, version, etag = (each.findtext(f"{{*}}{name}").strip('"') for name in ("Key", "VersionId", "ETag"))
        found = get(f"/{bucket}/{quote(key)}?versionId={version}")
        if found.status != 200 or ("-" not in etag and md5(found.body).hexdigest() != etag):
            yield f"version {version} of {key} is listed, but a read gets {found.status} or another body"
