"""Draws a program from a seed.

Each seed switches on its own features and invisible changes, and gives each kind of step its own weight, so that rare
combinations are common in some seeds (swarm testing). The generator does not know the state of the store. A step may
therefore name a missing bucket, a deleted version or a full quota, and must then be refused.
"""

import random
from collections.abc import Callable, Collection
from itertools import count

from tests.model.program import Program, Step, step
from tests.model.runner import BUCKETS, RETENTION_DAYS_MAX
from tests.model.spec.store import GONE
from tests.model.spec.values import COMPLIANCE, GOVERNANCE, SWIFT

FEATURES = {
    "swift": 0.7, "versions": 0.75, "multipart": 0.4, "tags": 0.45, "copies": 0.4, "conditions": 0.3, "locks": 0.25,
    "lifecycle": 0.35, "trash": 0.35, "snapshots": 0.3, "restore": 0.45, "classes": 0.35, "quotas": 0.15,
    "recreation": 0.25, "slow": 0.3, "overlaps": 0.3,
    "split": 0.2, "move": 0.2, "grow": 0.04, "lose_drive": 0.06, "kill": 0.12, "skew": 0.3,
}  # fmt: skip
"""The probability with which a seed has each feature and each invisible change."""
LINKS = {"": 0.58, "one-way": 0.12, "two-way": 0.15, "pair": 0.15}
_KEYS = ("a", "b", "d/e", "d/f g", "d/h/é+&", "d", "z%2F")
_SIZES = (0, 20, 20, 20, 3000, 3000, 9000, 70_000, 140_000)
_STEPS = (12, 20, 30, 45)
_WEIGHTS = (0.3, 1, 1, 3)


def generate(seed: int, *, has_calendar: bool = True, only: Collection[str] = ()) -> Program:
    """has_calendar: The driver controls time. Without it, clocks are right, and no retention is in compliance mode.
    only: If given, the seed draws from these FEATURES and LINKS, and has more of them the fewer they are.
    """
    return _Generator(seed, has_calendar, only).program()


class _Generator:
    def __init__(self, seed: int, has_calendar: bool, only: Collection[str]) -> None:
        self._seed, self._has_calendar = seed, has_calendar
        chance = self._chance = random.Random(f"program {seed}")
        self._on = {name for name, share in FEATURES.items() if chance.random() < share}
        self._link = chance.choices(list(LINKS), list(LINKS.values()))[0]
        if only:
            self._on = {
                name for name in FEATURES if name in only and (name in self._on or chance.random() < 3 / len(only))
            }
            self._link = chance.choice([name for name in LINKS if name in only] or [""])
        # Two clusters of several nodes take three times as long as an average program, so most are left out.
        self._is_small_pair = bool(self._link) and not only and random.Random(f"size {seed}").random() < 0.75
        self._on -= {"grow", "lose_drive", "kill"} if self._is_small_pair else set()
        self._on -= set() if has_calendar else {"skew"}
        self._keys = chance.sample(_KEYS, len(_KEYS) if "split" in self._on else chance.choice((1, 1, 2, 3, 5)))
        self._buckets = BUCKETS[: chance.choice((1, 1, 1, 2))]
        self._swift_share = chance.choice((0.2, 0.5, 0.8)) * ("swift" in self._on)
        self._numbers = count(1)

    def program(self) -> Program:
        chance = self._chance
        chance.randrange(3)  # Without this draw, the seeds that tests have selected would give other programs.
        setup = {"seed": self._seed} | self._some(0.2, encrypts=True)
        # Most faults lie above the replicas, and one node finds them in a third of the time.
        is_small = not self._has("grow|lose_drive|kill") and (chance.random() < 0.9 or self._is_small_pair)
        setup |= {"small": True} if is_small else self._some(0.25, erasure=True)
        setup |= self._some(0.6 * bool(self._link), eager=True)
        kinds = {
            make: weight * chance.choice(_WEIGHTS)
            for make, (weight, *needs) in self._kinds().items()
            if self._has(*needs)
        }
        length = chance.choice(_STEPS)
        groups = [make() for make in chance.choices(list(kinds), list(kinds.values()), k=length)]
        # A bucket gets its settings in the first half, in any order, and often between two writes.
        for make in self._openings():
            earliness = 4 if make == self._connect else chance.choice((1, 3))
            groups.insert(int(chance.random() ** earliness * length / 2), self._between_writes(make()))
        steps = [step("create_bucket", **self._bucket(name), **self._api()) for name in self._buckets]
        steps += [each for _ in range(chance.choice((0, 1, 3))) for each in self._put()]
        return Program(setup, steps + [each for group in groups for each in group])

    def _between_writes(self, steps: list[Step]) -> list[Step]:
        if self._chance.random() < 0.4:
            return steps
        keys, self._keys = self._keys, [self._pick(*self._keys)]
        before = self._pick(self._put, self._delete, self._delete, *[self._tag] * 2 * self._has("tags"))()
        after = self._pick(self._put, self._put, self._delete)()
        self._keys = keys
        return before + steps + after

    def _has(self, *features: str) -> bool:
        """A name may have alternatives, which `|` separates."""
        on = self._on | {self._link, "link" * bool(self._link)}
        return all(on.intersection(each.split("|")) for each in features)

    def _kinds(self) -> dict[Callable[[], list[Step]], tuple]:
        """Returns the weight of each kind of step, and the features that it needs."""
        history = "versions|trash|locks|snapshots|restore"
        return {
            self._put: (10,), self._delete: (4,), self._get: (3,), self._list: (2,),
            self._post: (1.5, "swift"), self._copy: (2, "copies"), self._tag: (3, "tags"),
            self._versioning: (1, "versions"), self._delete_version: (3, history), self._list_versions: (2, history),
            self._upload: (2, "multipart"), self._upload_step: (3, "multipart"),
            self._set_lock: (0.5, "locks"), self._lock: (3, "locks"), self._quota: (1, "quotas"),
            self._rules: (1, "lifecycle"), self._trash: (0.7, "trash"), self._undelete: (1, "trash"),
            self._days: (2.5, "lifecycle|trash|locks"), self._snapshot: (3, "snapshots"),
            self._restore: (3, "restore"), self._past: (2, "restore"), self._recreate: (0.8, "recreation"),
            self._connect: (0.3, "link"), self._cut: (1.5, "link"), self._sync: (0.7, "link"),
            self._fail_over: (0.3, "pair"), self._change: (3, "split|move|grow|lose_drive|kill|skew"),
        }  # fmt: skip

    def _openings(self) -> list[Callable[[], list[Step]]]:
        needs = {
            self._enable: "versions|snapshots|restore", self._set_lock: "locks", self._rules: "lifecycle",
            self._trash: "trash", self._quota: "quotas", self._connect: "link",
        }  # fmt: skip
        return [make for make, feature in needs.items() if self._has(feature)]

    # Arguments

    def _some(self, share: float, **arguments: object) -> dict:
        return arguments if self._chance.random() < share else {}

    def _pick(self, *values: object):
        return self._chance.choice(values)

    def _api(self) -> dict:
        return self._some(self._swift_share, api=SWIFT)

    def _bucket(self, name: str = "") -> dict:
        if name:
            return {} if name == BUCKETS[0] else {"bucket": name}
        share = {"": 0, "two-way": 0.4}.get(self._link, 0.04)
        return self._bucket(self._pick(*self._buckets)) | self._some(share, there=True)

    def _key(self) -> dict:
        return self._bucket() | {"key": self._pick(*self._keys)}

    def _version(self, share: float = 1.0) -> dict:
        return self._some(share, version=self._pick(0, 0, 0, 1, 1, 1, 2, 3, 5, GONE))

    def _attributes(self) -> dict:
        return self._some(0.4 * self._has("tags"), tag=self._pick("x", "y")) | self._class()

    def _class(self) -> dict:
        return self._some(0.4 * self._has("classes"), storage_class=self._pick("COLD", "COLD", "STANDARD_IA"))

    def _condition(self, *kinds: str) -> dict:
        return self._some(0.3 * self._has("conditions"), condition=self._pick("same", "same", "other", *kinds))

    def _retention(self) -> list:
        if not self._has_calendar:
            return [GOVERNANCE, self._pick(30_000, 31_000)]
        return [self._pick(GOVERNANCE, GOVERNANCE, COMPLIANCE), self._pick(1, 2, RETENTION_DAYS_MAX)]

    def _held(self, has_body: bool, key: dict) -> dict:
        """Returns the arguments that hold up a write."""
        point = {"point": self._pick(1, 2, 2, 3)} if not has_body or self._chance.random() < 0.4 else {}
        if self._has("slow") and self._chance.random() < 0.25:
            return point | {"seconds": self._pick(3, 30, 130, 130)}
        if not self._has("overlaps") or self._chance.random() > 0.3:
            return {}
        makers = {
            self._versioning: "versions", self._trash: "trash", self._create_snapshot: "snapshots",
            self._change: "split|move|kill|skew",
        }  # fmt: skip
        others = [make()[0] for make, feature in makers.items() if self._has(feature)] + [step("delete_bucket")]
        if not point and "key" in key:
            others += [step("put", key=key["key"], data=next(self._numbers)), step("delete", key=key["key"])]
        name, arguments = self._pick(*others)
        return point | {"during": [name, {k: v for k, v in arguments.items() if k not in ("bucket", "there")}]}

    # Steps

    def _put(self) -> list[Step]:
        key, size, api = self._key(), self._pick(*_SIZES), self._api()
        more = api or self._attributes()
        if not api and self._has("locks"):
            more |= self._some(0.2, retain=self._retention()) | self._some(0.1, hold=True)
        more |= self._condition("absent") or self._held(size > 0, key)
        return [step("put", **key, data=next(self._numbers), **self._some(size != 20, size=size), **more)]

    def _delete(self) -> list[Step]:
        if self._chance.random() < 0.1:
            keys = self._chance.sample(self._keys, min(3, len(self._keys)))
            return [step("delete_many", **self._bucket(), keys=keys)]
        return [step("delete", **self._key(), **self._api(), **(self._condition() or self._held(False, {})))]

    def _get(self) -> list[Step]:
        span = self._some(0.2, span=self._pick([0, 9], [10, 2500], [2990, 80_000]))
        return [step("get", **self._key(), **self._api(), **self._version(0.4), **(span or self._some(0.3, head=True)))]

    def _selection(self) -> dict:
        found = self._some(0.3, prefix=self._pick("d", "d/", "a")) | self._some(0.3, delimiter="/")
        return found | self._some(0.6, page=self._pick(1, 2, 3))

    def _list(self) -> list[Step]:
        more = self._selection() | self._some(0.2, after=self._pick(*self._keys)) | self._some(0.3, style=1)
        return [step("list_objects", **self._bucket(), **self._api(), **more)]

    def _list_versions(self) -> list[Step]:
        return [step("list_versions", **self._bucket(), **self._api(), **self._selection())]

    def _post(self) -> list[Step]:
        return [step("post", **self._key(), data=next(self._numbers))]

    def _copy(self) -> list[Step]:
        source = [self._pick(*self._buckets), self._pick(*self._keys)]
        return [step("copy", **self._key(), source=source, **self._version(0.3), **(self._api() or self._class()))]

    def _tag(self) -> list[Step]:
        return [step("tag", **self._key(), tag=self._pick("x", "y", None), **self._version(0.3))]

    def _enable(self) -> list[Step]:
        return [step("set_versioning", **self._bucket(name), enabled=True, **self._api()) for name in self._buckets]

    def _versioning(self) -> list[Step]:
        return [step("set_versioning", **self._bucket(), enabled=self._pick(True, True, False), **self._api())]

    def _delete_version(self) -> list[Step]:
        more = self._api() or self._some(0.4 * self._has("locks"), bypass=True)
        return [step("delete_version", **self._key(), **self._version(), **more)]

    def _part(self, at: dict, upload: int, number: int) -> Step:
        size = self._pick(1000, 1000, 3000, 3000, 70_000, 20)
        return step("put_part", **at, upload=upload, number=number, data=next(self._numbers), size=size)

    def _upload(self) -> list[Step]:
        at = self._bucket()
        begin = step("begin_upload", **at, key=self._pick(*self._keys), data=next(self._numbers), **self._attributes())
        parts = [self._part(at, 0, number) for number in self._pick([1], [1, 2], [3, 1, 7])]
        end = step("complete", **at, upload=0, **(self._condition("absent") or self._held(False, {})))
        return [begin, *parts] + [end] * (self._chance.random() < 0.6)

    def _upload_step(self) -> list[Step]:
        at, upload = self._bucket(), self._pick(0, 0, 1)
        return [
            self._pick(
                self._part(at, upload, self._pick(1, 2, 3)),
                step("complete", **at, upload=upload, **self._some(0.3, skip=1)),
                step("complete", **at, upload=upload),
                step("abort", **at, upload=upload),
                step("list_parts", **at, upload=upload, page=self._pick(1, 1000)),
                step("list_uploads", **at, page=self._pick(1, 1000)),
            )
        ]

    def _set_lock(self) -> list[Step]:
        at, default = self._bucket(), self._some(0.4 * self._has_calendar, default=self._retention())
        return [step("set_versioning", **at, enabled=True), step("set_lock", **at, **default)]

    def _lock(self) -> list[Step]:
        at = self._key() | self._version(0.4)
        if self._chance.random() < 0.35:
            return [step("hold_version", **at, on=self._pick(True, False))]
        retain = self._pick(self._retention(), self._retention(), self._retention(), None)
        return [step("retain", **at, retain=retain, **self._some(0.4, bypass=True))]

    def _quota(self) -> list[Step]:
        limits = self._pick({"size": 8000}, {"size": 30_000}, {"size": 200_000}, {"count": 2}, {})
        return [step("set_quota", **self._bucket(), **limits)]

    def _rules(self) -> list[Step]:
        return [
            step("set_lifecycle", **self._bucket(), rules=[self._rule() for _ in range(self._pick(0, 1, 1, 1, 2, 3))])
        ]

    def _rule(self) -> dict:
        days = self._pick(1, 1, 2, 4)
        actions = [{"expire": days}, {"noncurrent": days}, {"noncurrent": days, "keep": 1}]
        actions += [{"keep": 2}] * self._has_calendar  # A real cluster's own daemon would apply it at any moment.
        if self._has("classes"):
            actions += [
                {name: self._pick(1 - self._has_calendar, 1), **self._some(0.7, larger_than=10)}
                for name in ("transition", "noncurrent_transition")
            ] * 2
        rule = self._pick(*actions) | self._some(0.3 * self._has("tags"), tag="x")
        if self._chance.random() < 0.25:
            rule = self._pick({"markers": True}, {"markers": True, "noncurrent": days}, {"abort": days})
        return rule | self._some(0.2, prefix=self._pick("d", "a"))

    def _trash(self) -> list[Step]:
        return [step("set_trash", **self._bucket(), days=self._pick(1, 1, 3, 3, 7, 0))]

    def _undelete(self) -> list[Step]:
        return [step("undelete", **self._key())]

    def _days(self) -> list[Step]:
        days = self._pick(1, 1, 2, 2, 3, 5, 9) if self._has_calendar else None
        return [step("pass_days", days=days), step("list_versions", **self._bucket())]

    def _create_snapshot(self) -> list[Step]:
        return [step("create_snapshot", **self._bucket(), name=f"s{next(self._numbers)}")]

    def _snapshot(self) -> list[Step]:
        at = self._bucket() | {"snapshot": self._pick(0, 0, 1, 2)}
        return self._pick(
            self._create_snapshot(),
            self._create_snapshot(),
            [step("get", **at, key=self._pick(*self._keys))],
            [step("list_objects", **at, **self._selection())],
            [step("delete_snapshot", **at)],
            [step("rewind", **at)],
        )

    def _restore(self) -> list[Step]:
        return [step("restore", **self._key(), version=self._pick(1, 1, 2, 3), **self._some(0.4, adds=True))]

    def _past(self) -> list[Step]:
        at = self._bucket() | {"mark": self._pick(0, 0, 1, 2)}
        return [
            self._pick(
                step("mark"),
                step("mark"),
                step("get", **at, key=self._pick(*self._keys), **self._api()),
                step("list_objects", **at, **self._selection(), **self._api()),
                step("rewind", **at),
            )
        ]

    def _recreate(self) -> list[Step]:
        at = self._bucket()
        steps = [step("empty", **at)] * (self._chance.random() < 0.8) + [step("delete_bucket", **at, **self._api())]
        steps += self._pick([], [], self._put(), self._get())
        return [*steps, step("create_bucket", **at, **(self._api() or self._some(0.4 * self._has("locks"), lock=True)))]

    def _connect(self) -> list[Step]:
        if self._link == "pair":
            return [step("pair")] + [step("sync")] * (self._chance.random() < 0.6)
        at = self._bucket(self._pick(*self._buckets))
        if self._link == "two-way":
            return [step("replicate", **at), step("replicate", **at, there=True)]
        options = self._some(0.3, existing=False) | self._some(0.3, markers=False) | self._some(0.4, deletions=False)
        return [step("replicate", **at, **options, **self._some(0.2, prefix="d"))]

    def _cut(self) -> list[Step]:
        return [step("cut")]

    def _sync(self) -> list[Step]:
        return [step("sync"), step("list_versions", **self._bucket(self._pick(*self._buckets)), there=True)]

    def _fail_over(self) -> list[Step]:
        return [step("fail_over")]

    def _change(self) -> list[Step]:
        names = [name for name in ("split", "move", "grow", "lose_drive", "kill", "skew") if name in self._on]
        name = self._pick(*names, *["work"] * 2 * self._has("split|move|grow") or ["work"] * (not names))
        at = self._bucket(self._pick(*self._buckets)) if name == "move" else {}
        if name == "skew":  # The runner waits for wrong clocks, which costs CPU time while replication is polling.
            at["error_s"] = self._pick(-1, 1) * self._pick(0.3, 3.0, 3.0 if self._link else 300.0)
        return [
            step(name, **at, **self._some(0.25 * bool(self._link), there=True), number=self._chance.randrange(1000))
        ]
