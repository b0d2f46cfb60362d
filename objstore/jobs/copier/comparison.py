"""Compares the listing of a bucket with that of a destination, and nominates the versions that the destination lacks.

The first copy, a resync, the periodic repair and a verification are all this comparison. It nominates only what the
source lists, so it deletes nothing, and a nomination is read again before it is sent, so it revives nothing.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cache
from heapq import merge
from itertools import groupby, islice
from urllib.parse import urlencode

from objstore.client.copying.comparison import missing_from
from objstore.client.copying.version import MARKER, ListedObject, listed_ticks
from objstore.core.bucket_replication.progress import Nomination, ReplicationFlow
from objstore.core.bucket_replication.rules import BucketChange, ChangeKind, ReplicationRules
from objstore.core.bucket_replication.status import BucketComparison
from objstore.core.listing import WRITE_TIMES
from objstore.core.prefixes import shared_prefix
from objstore.core.row_etag import etag_of_row
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.version_names import EXPIRED_PARAMETER, is_deleted
from objstore.http.wsgi.environ import S3_REQUEST
from objstore.http.wsgi.internal_client import InternalClient, rows_of
from objstore.jobs.copier.expirations import RemoteExpiration, may_have_expired
from objstore.jobs.copier.nominations import is_for_site
from objstore.jobs.copier.sender import FlowSender
from objstore.proxy.authz.operation import S3Request
from objstore.runtime.concurrency.bounded_map import bounded_map

PAGE_KEYS = 1000
MISSING_SHOWN = 100
_READS_AT_ONCE = 8


class ComparisonRun:
    """A comparison that continues after state.marker. It raises ClientError or ListingFailed, and cannot go on then.

    is_resync: Every version counts as new, so that existing objects and replicas are wanted too.
    before_s: Later versions are left out, because their rows are still being followed.
    expirations: Returns the destination's lifecycle rules. What they may have removed does not count as missing.
    hidden: The keys of the last page that have no current object here, and no delete marker to tell the destination.
    """

    def __init__(
        self,
        client: InternalClient,
        sender: FlowSender,
        flow: ReplicationFlow,
        rules: ReplicationRules,
        state: BucketComparison,
        *,
        is_resync: bool = False,
        before_s: float = math.inf,
        expirations: Callable[[], Sequence[RemoteExpiration]] = tuple,
    ) -> None:
        self.state, self._expirations = state, cache(expirations)
        self.hidden: list[str] = []
        self._sender, self._rules, self._is_resync, self._before_s = sender, rules, is_resync, before_s
        prefix, target = shared_prefix([rule.prefix or "" for rule in rules.enabled]), sender.target()[1]
        self._facts = target.check()
        own = ((each, True) for each in listed_versions(client, flow, prefix, state.marker, is_for_site(rules)))
        held = ((each, False) for each in target.listing(prefix, state.marker))
        self._keys = groupby(merge(own, held, key=_key_of), _key_of)

    def next_page(self, now_s: float) -> list[Nomination]:
        """Compares the next keys, updates `state`, and returns what is missing."""
        state, candidates, counts, key = self.state, [], Counter[str](), self.state.marker
        self.hidden = []
        for key, group in islice(self._keys, PAGE_KEYS):
            listed = list(group)
            own, held = ([each for each, is_own in listed if is_own == side] for side in (True, False))
            counts.update(keys=1, checked=len(own), extra=not own)
            wanted = list(filter(self._may_be_wanted, own))
            if own and not own[0].is_latest and self._needs_marker(own[0], wanted, held):
                self.hidden.append(key)
            for each in missing_from(held, wanted, self._facts) if wanted else ():
                if may_have_expired(each, held, self._expirations(), now_s, is_versioned=self._facts.is_versioned):
                    counts["expired"] += 1
                else:
                    candidates.append(Nomination(key, each.id, each.size_bytes, is_new=self._is_resync))
        self.state = replace(
            state,
            marker=key,
            checked_count=state.checked_count + counts["checked"],
            extra_count=state.extra_count + counts["extra"],
            expired_count=state.expired_count + counts["expired"],
            ended_s=now_s if counts["keys"] < PAGE_KEYS else None,
        )
        return candidates

    def confirmed(self, candidates: list[Nomination]) -> list[Nomination]:
        """Returns the candidates that the rules want. Only a read shows a version's tags and origin."""
        are_wanted = bounded_map(_READS_AT_ONCE, lambda each: self._sender.is_wanted(self._rules, each), candidates)
        return [each for each, is_wanted in zip(candidates, are_wanted, strict=True) if is_wanted]

    def count_missing(self, missing: list[Nomination]) -> None:
        state = self.state
        self.state = replace(
            state,
            missing_count=state.missing_count + len(missing),
            missing_bytes=state.missing_bytes + sum(each.size_bytes for each in missing),
            missing=(*state.missing, *((each.key, each.version_id) for each in missing))[:MISSING_SHOWN],
        )

    def _needs_marker(self, newest: ListedObject, wanted: list[ListedObject], held: list[ListedObject]) -> bool:
        """Returns whether the destination would serve a version of ours. A marker must not cover a later one there."""
        if newest.is_marker or (held and self._facts.keeps_ids and held[0].ticks > newest.ticks):
            return False
        return bool((wanted or held) and self._rules.wanting(BucketChange(ChangeKind.MARKER, newest.key, math.inf)))

    def _may_be_wanted(self, version: ListedObject) -> bool:
        at_s, kind = version.ticks / TICKS_PER_SECOND, ChangeKind.MARKER if version.is_marker else ChangeKind.VERSION
        change = BucketChange(kind, version.key, math.inf if self._is_resync else at_s)
        return at_s < self._before_s and any(
            rule.matches(change._replace(tags=dict(rule.tags))) and rule.copies(change) for rule in self._rules.enabled
        )


def listed_versions(
    client: InternalClient, flow: ReplicationFlow, prefix: str, after: str, with_expired: bool
) -> Iterator[ListedObject]:
    """Yields the versions of the keys after `after` as S3 lists them. `with_expired` adds the markers of lifecycle."""
    path, position = f"/v1/{flow.account}/{flow.bucket}", ""
    facts = {S3_REQUEST: S3Request("s3:ListBucketVersions", (), flow.bucket, None, {}, {}, "", False, {})}
    while True:
        query = {"format": "json", "prefix": prefix, "marker": after, "version_marker": position, WRITE_TIMES: "true"}
        rows = rows_of(client.request("GET", path, query=f"versions&{urlencode(query)}", facts=facts), path)
        if not rows:
            return
        for row in rows:
            after, position = row["name"], row.get("position", row["version_id"])
            if with_expired or EXPIRED_PARAMETER not in row["content_type"]:
                etag = MARKER if is_deleted(row["content_type"]) else etag_of_row(row)
                ticks = listed_ticks(row.get("written", position), row["last_modified"])
                yield ListedObject(after, row["version_id"], etag, row["bytes"], ticks, row["is_latest"])


def _key_of(item: tuple[ListedObject, bool]) -> str:
    return item[0].key
