"""Runs a program on the model and on a driver's clusters, and raises Mismatch at the first difference.

The model knows a destination only at its recovery point, so the runner waits for that before any step that depends on
it. Every program ends by reading everything at both sites, deleting it, and asking the driver for what is left.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from copy import deepcopy
from functools import partial

from tests.model.client import Client, Failed
from tests.model.driver import CHANGES, POLICIES, Driver, Hold
from tests.model.facts import Ids, difference
from tests.model.program import HELD, Program, Step, step
from tests.model.spec.replication import may_return
from tests.model.spec.store import Place, Store
from tests.model.spec.values import COMPLIANCE, ENABLED, S3, SWIFT, Id, Refused, Unspecified

BUCKETS = ("one", "two")
RETENTION_DAYS_MAX = 5
_PLACE = ("there", "api", "bucket", "key")
_OF_SWIFT = ("set_trash", "set_quota", "post", "restore", "rewind", "undelete")
_READS = ("get", "get_tag", "list_objects", "list_versions", "list_uploads", "list_parts", "list_buckets", "settings")
_NEED_BOTH_SITES = (
    "pass_days", "fail_over", "replicate", "stop_replication", "create_snapshot", "retain", "hold_version", "set_lock",
)  # fmt: skip
"""The sites must agree before these steps, because the manual does not say how their effects merge."""
_DEPEND_ON_TIME = ("mark", "set_trash", "set_versioning", "replicate", "pair", "fail_over", "create_bucket")
"""The store compares the time of these steps with that of versions, so they wait for wrong clocks."""
_ADD_ONLY = ("put", "copy", "begin_upload", "put_part", "complete", "tag", "post")
_SYNC_POLLS = 70


class Mismatch(Exception):
    """kind: What has differed, without the details that change while a program is shrunk."""

    def __init__(self, kind: str, text: str) -> None:
        super().__init__(f"{kind}: {text}")
        self.kind = kind


class Runner:
    """counts: The steps that have run and succeeded, by name, and the totals `refused` and `skipped`.
    log: A line for each step.
    """

    def __init__(self, driver: Driver) -> None:
        self.driver, self.client, self.model, self.ids = driver, Client(driver), Store(), Ids()
        self.counts: Counter[str] = Counter()
        self.log: list[str] = []
        self._marks: list[str] = []
        self._unsent: set[int] = set()
        """The sites whose changes may not have arrived."""
        self._is_cut = False
        self._last_writer = 0

    def play(self, program: Program) -> None:
        for each in program.steps:
            self.run(each)
        self.log.append("# the end")
        self._sync()
        for is_last in (False, True):
            for there in (False, True)[: 1 + bool(self.model.sites[1 - self.model.active] or self.model.is_paired)]:
                self.run(step("audit", there=there))
            if not is_last:
                self._delete_everything()
        if problems := self.driver.problems():
            raise Mismatch(problems[0].partition(":")[0], "\n".join(problems))

    def run(self, next_step: Step) -> None:
        name, at = next_step.name, self._place(next_step)
        arguments = {name: value for name, value in next_step.arguments.items() if name not in (*_PLACE, *HELD)}
        if name in CHANGES:
            self.log.append(str(next_step))
            getattr(self.driver, name)(at.site, **arguments)
            self.counts[name] += 1
            if name == "skew" and self._marks:
                self._outwait_clocks()  # A slow clock would date the next writes before a mark (doc/s3-undo.md).
        elif hasattr(self, f"_do_{name}"):
            self.log.append(f"# {next_step}")
            getattr(self, f"_do_{name}")(at, **arguments)
            self.counts[name] += 1
        else:
            if inner := _inner(next_step):
                self._prepare(inner, self._place(inner))
            self._prepare(next_step, at)
            self._compare(next_step, at, arguments)

    def _place(self, of: Step) -> Place:
        given = of.arguments.get
        site = self.model.active ^ given("there", False)
        return Place(
            site, SWIFT if of.name in _OF_SWIFT else given("api", S3), given("bucket", BUCKETS[0]), given("key", "")
        )

    def _at(self, at: Place, name: str, /, **arguments: object) -> None:
        self.run(step(name, there=at.site != self.model.active, bucket=at.bucket, **arguments))

    # One operation

    def _compare(self, of: Step, at: Place, arguments: dict) -> None:
        name = of.name
        try:
            sent_to, sent = self._resolve(name, at, arguments)
            after, expected = _predict(self.model, name, at, arguments)
        except Unspecified:
            self.log.append(f"# skipped: {of}")
            self.counts["skipped"] += 1
            return
        self.log.append(str(of))
        if name in _DEPEND_ON_TIME:
            self._outwait_clocks()
        outcomes = [(after, expected)]
        if any(each in of.arguments for each in HELD):
            hold = Hold(of.arguments.get("point", 0), partial(self._meanwhile, of, at, arguments, outcomes))
            self.client.hold = hold
        actual = self._send(name, sent_to, sent)
        self.client.hold = None
        self._choose(of, at, outcomes, actual)
        self.counts["refused" if "status" in actual else name] += 1
        if name not in _READS:
            self._unsent |= {0, 1} if name == "pass_days" else {at.site}
        if name in _DEPEND_ON_TIME:
            self._outwait_clocks()

    def _send(self, name: str, at: Place, arguments: dict) -> dict:
        try:
            if name == "mark":
                self._marks.append(f"{self.driver.now_s():.5f}")
            elif name == "pass_days":
                self.driver.pass_days(**arguments)
                self.client.days_passed += arguments["days"] or 0
            elif name == "pair":
                self.driver.pair()
            elif name == "fail_over":
                self.driver.fail_over(1 - self.model.active)
            else:
                facts = getattr(self.client, name)(at, **arguments) or {}
                if name == "replicate":
                    self.driver.link("up")
                return facts
        except Failed as failure:
            return failure.facts
        return {}

    def _resolve(self, name: str, at: Place, arguments: dict, model: Store | None = None) -> tuple[Place, dict]:
        """Replaces a step's references by what the store calls them. Raises Unspecified."""
        model, sent = model or self.model, dict(arguments)
        if sent.get("version") is not None:
            origin = at._replace(bucket=sent["source"][0], key=sent["source"][1]) if name == "copy" else at
            version = model.version(origin, sent["version"]).id(at.api)
            if isinstance(version, Id) and self.ids.get(at.site, version) is None:
                self._at(origin, "list_versions", api=at.api)
            sent["version"] = self.ids.get(at.site, version) if isinstance(version, Id) else version
            if sent["version"] is None:
                raise Unspecified
        if "upload" in sent:
            upload = model.upload(at, sent["upload"])
            at, sent["upload"] = at._replace(key=upload.key), self.ids.get(at.site, Id(upload.label))
            if name == "complete":
                sent["parts"] = sorted(upload.parts.items())[sent.pop("skip", 0) :]
        if "snapshot" in sent:
            sent["snapshot"] = model.snapshot(at, sent["snapshot"])
        if "mark" in sent and self._marks:
            sent["mark"] = self._marks[-1 - sent["mark"] % len(self._marks)]
        if condition := sent.get("condition"):
            bucket = model.sites[at.site].get(at.bucket)
            current = bucket and bucket.key(at.key).current
            etag = current.etag if current and condition == "same" else "0" * 32
            sent["condition"] = condition, "*" if condition == "absent" else f'"{etag}"'
        return at, sent

    def _meanwhile(self, of: Step, at: Place, arguments: dict, outcomes: list) -> None:
        """Runs while a request is held up. The request may take effect before or after the other step."""
        self.driver.wait(of.arguments.get("seconds", 0))
        self.counts["slow"] += "seconds" in of.arguments
        if (inner := _inner(of)) is None:
            return None
        if inner.name in (*CHANGES, "move"):
            return self.run(inner)
        place, own = self._place(inner), {k: v for k, v in inner.arguments.items() if k not in _PLACE}
        try:
            first, then = _predict(outcomes[0][0], inner.name, place, own)
            only, before = _predict(self.model, inner.name, place, own)
            last, late = _predict(only, of.name, at, arguments)
            sent = self._resolve(inner.name, place, own)
        except Unspecified:
            return None
        self.log.append(f"# meanwhile: {inner}")
        self._outwait_clocks()
        actual = self._send(inner.name, *sent)
        self._outwait_clocks()
        self.counts["overlap"] += 1
        # A write that meets a change of its bucket may get 503, but must then change nothing (doc/s3-versions.md).
        orders = [(then, first, outcomes[0][1]), (before, last, late), (before, only, {"status": 503})]
        if (
            inner.name == "create_snapshot"
            and at.api == SWIFT
            and "status" not in before
            and not last.is_replicated(at)
        ):
            orders.append((before, _archived_earlier(last, at), late))
        outcomes[:] = [each[1:] for each in orders if difference(each[0], actual, self.ids.copy(), at.site) is None]
        if not outcomes:
            raise Mismatch(f"{inner.name} meanwhile", f"expected {before} or {then}, got {actual}")
        return None

    def _choose(self, of: Step, at: Place, outcomes: list, actual: dict) -> None:
        """Continues with the outcome that explains the response and, if there are several, the bucket's contents."""
        place, probes = at._replace(api=S3), [("list_versions", {})] * (len(outcomes) > 1)
        if probes and getattr(outcomes[0][0].sites[at.site].get(at.bucket), "snapshots", None):
            probes += [("list_objects", {"snapshot": 0})] + [("get", {"snapshot": 0})] * bool(at.key)
        seen = [self._send(name, *self._resolve(name, place, given, outcomes[0][0])) for name, given in probes]
        found = []
        for model, expected in outcomes:
            ids = self.ids.copy() if probes else self.ids
            wanted = [expected, *(_predict(model, name, place, given)[1] for name, given in probes)]
            if (wrong := difference(wanted, [actual, *seen], ids, at.site)) is None:
                self.model, self.ids = model, ids
                return
            found.append(wrong)
        lines = [f"{of}: {'; or '.join(text for _, text in found)}", f"expected {_brief(outcomes[0][1])}"]
        lines += [f"got      {_brief(each)}" for each in (actual, *seen)]
        raise Mismatch(f"{of.name} {found[0][0]}", "\n  ".join(lines))

    def _outwait_clocks(self) -> None:
        self.driver.wait(2 * self.driver.clock_error_s() + 0.01)

    # The second cluster

    def _prepare(self, of: Step, at: Place) -> None:
        """Runs what must precede a step."""
        model, name, other = self.model, of.name, at._replace(site=1 - at.site)
        sends, receives = model.flows.get((at.site, at.bucket)), (other.site, at.bucket) in model.flows
        bucket = model.sites[at.site].get(at.bucket)
        if name in _NEED_BOTH_SITES or (name == "delete_bucket" and sends):
            self._sync()
        elif model.is_paired:
            # The Swift API follows the rules for replicated buckets only once the pair has found the bucket.
            is_unfound = bucket and bucket.versioning and at.bucket not in model.sites[1 - at.site]
            if at.site != model.active or (is_unfound and at.api == SWIFT and name not in _READS):
                self._sync()
        elif not self._is_cut:
            may_lose = sends and not (sends.deletions and sends.markers) and name not in _READS
            if (receives and other.site in self._unsent) or (may_lose and name not in _ADD_ONLY):
                self._sync()
        if name not in _READS and at.site != self._last_writer:
            self._outwait_clocks()  # Concurrent writes are ordered by the clocks of their sites.
            self._last_writer = at.site
        if name == "replicate" and at.bucket in model.sites[at.site] and not model.is_paired:
            source = model.sites[at.site][at.bucket]
            self._at(other, "create_bucket")
            self._match(other, source.versioning == ENABLED, source.has_lock)
        elif sends and name in ("set_versioning", "set_trash", "set_lock"):
            enables = of.arguments.get("enabled") or of.arguments.get("days")
            self._match(other, bool(enables), name == "set_lock")

    def _match(self, target: Place, versioning: bool, lock: bool) -> None:
        """Gives a destination the versioning and the object lock that its source needs."""
        for name, arguments in [("set_versioning", {"enabled": True})] * versioning + [("set_lock", {})] * lock:
            bucket = self.model.sites[target.site][target.bucket]
            if bucket.versioning != ENABLED if name == "set_versioning" else not bucket.has_lock:
                self._sync()
                self._compare(step(name, there=target.site != self.model.active, **arguments), target, arguments)

    def _sync(self) -> None:
        model = self.model
        if not (model.is_paired or model.flows) or not (self._unsent or self._is_cut):
            return
        self.log.append("# the runner waits for the recovery points")
        self.driver.link("hurried")
        goal_s = self.driver.now_s() + self.driver.clock_error_s()
        asks = [partial(self.client.replication_status, Place(site, S3, name, "")) for site, name in model.flows]
        for ask in asks + [partial(self.driver.site_status, 1 - model.active)] * model.is_paired:
            for number in range(_SYNC_POLLS):
                self.driver.wait(min(1.0 + number / 2, 5.0))
                with suppress(Failed):
                    if ((status := ask())["recovery_point_s"] or 0) > goal_s:
                        break
            else:
                raise Mismatch("the recovery point does not advance", str(status))
        self.driver.link("up")
        self._unsent, self._is_cut = set(), False
        model.tick()
        model.sync(None)
        self.counts["sync"] += 1
        self.counts["two-way"] += any((1 - site, name) in model.flows for site, name in model.flows)

    # Steps that consist of others

    def _do_sync(self, at: Place) -> None:
        self._sync()

    def _do_cut(self, at: Place) -> None:
        if self.model.flows and not self._is_cut:
            self._sync()
        if self.model.flows or self.model.is_paired:
            self.driver.link("cut")
            self._is_cut = True

    def _do_wait(self, at: Place, duration: float) -> None:
        self.driver.wait(duration)

    def _do_move(self, at: Place, number: int = 1) -> None:
        def start() -> None:
            with suppress(Failed):  # A move is refused while a drive is down, and needs a bucket.
                self.client.send(at._replace(api=SWIFT), "POST", {"bucket-move": POLICIES[number % 2]})
                self.counts["moved"] += 1

        if not self._may_resend(at):
            self.driver.move(at.site, start)

    def _may_resend(self, at: Place) -> bool:
        """A move sends every version again, like a comparison, which the model does not have."""
        if (at.site, at.bucket) not in self.model.flows:
            return False
        source, target = (self.model.sites[site][at.bucket] for site in (at.site, 1 - at.site))
        return may_return(source, target, self.model.now)

    def _do_audit(self, at: Place) -> None:
        """Reads everything that a site has."""
        self._at(at, "list_buckets", api=(S3, SWIFT)[self.model.now.tick % 2])
        for name in sorted(self.model.sites[at.site]):
            for each in list(self._reads(at._replace(bucket=name))):
                self._at(at._replace(bucket=name), each.name, **each.arguments)

    def _reads(self, at: Place) -> Iterator[Step]:
        self._at(at, "settings")
        bucket = self.model.bucket(at)
        yield from (step(name, api=api) for name in ("list_versions", "list_objects") for api in (S3, SWIFT))
        yield step("list_uploads")
        for name, key in sorted(bucket.keys.items()):
            yield step("get", key=name, api=SWIFT)
            for number, version in enumerate(reversed(key.versions)):
                if not version.is_marker:
                    named = {} if version is key.current else {"version": number}
                    yield step("get", key=name, **named)
                    yield from [step("get_tag", key=name, **named)] * (version.tag is not None)
        yield from (step("list_objects", snapshot=number) for number in range(len(bucket.snapshots)))

    def _do_empty(self, at: Place) -> None:
        """Deletes all that a bucket has, as far as locks allow."""
        self._at(at, "list_versions")
        if (bucket := self.model.sites[at.site].get(at.bucket)) is None:
            return
        for name, things in (("delete_snapshot", bucket.snapshots), ("abort", bucket.uploads)):
            for _ in things:
                self._at(at, name, **{"snapshot" if name == "delete_snapshot" else "upload": 0})
        for name, key in sorted(bucket.keys.items()):
            for version in key.versions:
                now = self.model.bucket(at).key(name).versions
                if number := [len(now) - 1 - index for index, each in enumerate(now) if each.label == version.label]:
                    if version.hold:
                        self._at(at, "hold_version", key=name, on=False, version=number[0])
                    bypass = {"bypass": True} if version.retention else {}
                    self._at(at, "delete_version", key=name, version=number[0], **bypass)

    def _delete_everything(self) -> None:
        def versions() -> Iterator:
            return (each for site in self.model.sites for one in site.values() for _, each in one.all_versions())

        if any(each.is_retained(self.model.now) and each.retention.mode == COMPLIANCE for each in versions()):
            self.run(step("pass_days", days=RETENTION_DAYS_MAX + 1))
        sites = [self.model.active] if self.model.is_paired else [0, 1]
        places = [Place(site, S3, name, "") for site in sites for name in sorted(self.model.sites[site])]
        for at in places:
            self._at(at, "empty")
        for at in places:
            if (at.site, at.bucket) in self.model.flows:
                self._at(at, "stop_replication")
        for at in places:
            self._at(at, "empty")
            self._at(at, "delete_bucket")
        self._sync()


def _inner(outer: Step) -> Step | None:
    """Returns the step that runs while a request is held up. It concerns the same bucket."""
    if "during" not in outer.arguments:
        return None
    name, arguments = outer.arguments["during"]
    return Step(
        name, {each: outer.arguments[each] for each in ("there", "bucket") if each in outer.arguments} | arguments
    )


def _archived_earlier(model: Store, at: Place) -> Store:
    """A write after a snapshot may have kept the unversioned object before it, and then with an id of its own."""
    model = deepcopy(model)
    for version in model.bucket(at).key(at.key).versions:
        version.is_null &= version.archived != model.now
    return model


def _predict(model: Store, name: str, at: Place, arguments: dict) -> tuple[Store, dict]:
    """Returns the model after an operation, and the facts of its response. Raises Unspecified."""
    after = model if name in _READS else deepcopy(model)
    after.tick()
    try:
        return after, getattr(after, name)(at, **arguments)
    except Refused as refusal:
        has_code = refusal.code and at.api == S3 and not arguments.get("head")
        return model, {"status": refusal.status} | ({"code": refusal.code} if has_code else {})


def _brief(facts: dict) -> dict:
    return {name: value[:20] if isinstance(value, bytes) else value for name, value in facts.items()}
