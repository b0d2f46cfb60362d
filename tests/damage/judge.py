"""Sends requests, and classifies each response that the model of tests/model does not allow.

A write that fails may still take effect, and damage may keep a lifecycle rule from acting. The judge therefore keeps
several models, and accepts a response if each key in it agrees with one of them. That suffices because a run writes
each key at most once after the damage.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, field
from hashlib import md5
from typing import NamedTuple

from tests.damage.violations import Broken, Violation
from tests.model.client import Client, Failed
from tests.model.driver import Driver, Response
from tests.model.facts import Ids, difference
from tests.model.program import Step
from tests.model.spec.store import Place, Store
from tests.model.spec.values import S3, SWIFT, Id, Refused, Version
from tests.s3.signing import Signer, sha256

_PLACE = ("api", "bucket", "key")
_NOT_FOUND = {"status": 404}
_GARBLED = {"status": 200, "is_garbled": True}


class Probe(NamedTuple):
    """An S3 request about something that the model lacks, and the response that the undamaged store has given.

    signer: None for an anonymous request.
    header: A header of the response that counts instead of its body.
    """

    signer: Signer | None
    method: str
    target: str
    body: bytes = b""
    header: str = ""
    status: int = 0
    content: bytes = b""


class Failure(NamedTuple):
    """A request that has got a 5xx status. Whether that is allowed depends on the damage.

    is_plain_write: It is a PUT without a condition.
    """

    request: str
    at: Place
    is_plain_write: bool
    status: int
    text: str


@dataclass
class Expectations:
    """What the store must have.

    models: The first has only the acknowledged writes, and the last also those in doubt and the lifecycle's work.
    bodies: The MD5 of every body that each key has had.
    uploads: The id of each key's multipart upload, which is in the paths of its parts.
    unjudged: The keys whose writes have had a wrong response, so that the models no longer describe them.
    """

    models: list[Store] = field(default_factory=lambda: [Store()])
    ids: Ids = field(default_factory=Ids)
    probes: list[Probe] = field(default_factory=list)
    bodies: dict[str, set[str]] = field(default_factory=dict)
    uploads: dict[str, str] = field(default_factory=dict)
    unjudged: set[str] = field(default_factory=set)

    def concerns(self, keys: Iterable[str], path: str) -> bool:
        """Returns whether the path of a stored object, or the name of a row, belongs to one of the keys."""
        return any(key and (key in path or self.uploads.get(key, key) in path) for key in keys)


class Judge:
    """acknowledged: The keys whose writes have succeeded.
    replaced: The keys of which a write may have removed data.
    unfreed_bytes: The size of the parts that a write could not free, because their manifest was lost.
    """

    def __init__(self, driver: Driver, expected: Expectations) -> None:
        self.driver, self.client, self.expected = driver, Client(driver), expected
        self.violations: list[Violation] = []
        self.failures: list[Failure] = []
        self.replaced: set[str] = set()
        self.acknowledged: set[str] = set()
        self.unfreed_bytes = 0

    # Writes

    def write(self, step: Step) -> None:
        """Sends an operation of the model. The model must allow it."""
        at, arguments, models = place_of(step), _arguments_of(step), self.expected.models
        actual = self._send(step.name, at, self._with_ids(step.name, at, arguments))
        is_in_doubt = "status" in actual
        if is_in_doubt and len(models) == 1:
            models.append(deepcopy(models[0]))
        for model in models:
            model.tick()
        wanted = [getattr(model, step.name)(at, **arguments) for model in models[is_in_doubt:]][0]
        self.expected.uploads |= {at.key: actual["upload"]} if "upload" in actual else {}
        self.replaced |= set() if not at.key or models[0].bucket(at).versioning else {at.key}
        self.acknowledged |= set() if is_in_doubt else {at.key}
        if (version := models[-1].bucket(at).key(at.key).current if at.key else None) is not None:
            self.expected.bodies.setdefault(at.key, set()).add(md5(version.body).hexdigest())
        is_plain = step.name == "put" and "condition" not in arguments
        if not self._is_error(str(step), at, actual, is_plain_write=is_plain) and (
            wrong := self._differs(wanted, actual)
        ):
            self.expected.unjudged.add(at.key)  # The store has not made the version that the model has.
            self._report(Broken.WEAKER_PROTECTION if wrong[0] != "etag" else Broken.WRONG_DATA, step, wrong[1])

    def attempt_forbidden(self, step: Step) -> None:
        """Sends an operation that the model refuses."""
        at, arguments = place_of(step), _arguments_of(step)
        if at.key in self.expected.unjudged:
            return
        with suppress(Refused):
            getattr(deepcopy(self.expected.models[0]), step.name)(at, **arguments)
            raise AssertionError(f"the model allows {step}")
        actual = self._send(step.name, at, self._with_ids(step.name, at, arguments))
        self.replaced |= set() if "status" in actual else {at.key}
        self._judge_forbidden(str(step), at, actual)

    def create_again(self, bucket: str) -> None:
        """Sends CreateBucket for an existing bucket, as many clients do before they write. It must change nothing."""
        self._send("create_bucket", Place(0, S3, bucket, ""), {})

    def pass_days(self, days: int, *, is_certain: bool) -> None:
        """is_certain: The lifecycle rules must have acted."""
        models = self.expected.models
        later = models if is_certain else deepcopy(models)
        for model in later:
            model.tick()
            model.pass_days(None, days)
        self.expected.models = later if is_certain else [*models, *later]

    def _with_ids(self, name: str, at: Place, arguments: dict) -> dict:
        model, sent = self.expected.models[-1], dict(arguments)
        if "version" in sent:
            sent["version"] = self._id_of(model.version(at, sent["version"]))
        if "upload" in sent:
            upload = model.upload(at, sent["upload"])
            sent["upload"] = self.expected.ids.get(0, Id(upload.label))
            sent |= {"parts": sorted(upload.parts.items())} if name == "complete" else {}
        if condition := sent.get("condition"):
            assert condition == "absent"
            sent["condition"] = condition, "*"
        return sent

    def _id_of(self, version: Version) -> str | None:
        label = version.id(S3)
        return self.expected.ids.get(0, label) if isinstance(label, Id) else label

    def _judge_forbidden(self, request: str, at: Place, actual: dict) -> None:
        status = actual.get("status", 200)
        if status == 404 or status >= 500:
            self._is_error(request, at, actual)
        elif status < 300:
            self._report(Broken.WEAKER_PROTECTION, request, "it must be refused, but has succeeded")

    # Reads

    def read_everything(self) -> None:
        at = Place(0, S3, "", "")
        for api in (S3, SWIFT):
            self._read("list_buckets", at._replace(api=api))
        for name in sorted(self.expected.models[0].sites[0]):
            self._read_bucket(at._replace(bucket=name))
        for probe in self.expected.probes:
            self.probe(probe)

    def _read_bucket(self, at: Place) -> None:
        bucket = self.expected.models[-1].bucket(at)
        self._read("settings", at)
        self._read_listing("list_objects", at)
        self._read_listing("list_versions" if bucket.versioning else "list_objects", at._replace(api=SWIFT))
        if bucket.versioning:
            self._read_listing("list_versions", at)
        elif not bucket.uploads:
            self._read_totals(at)
        if bucket.uploads:
            self._read("list_uploads", at)
            self._read("list_parts", at._replace(key=bucket.uploads[-1].key), upload=0)
        for number, (name, keys) in enumerate(reversed(bucket.snapshots.items())):
            self._read_listing("list_objects", at, snapshot=(number, name))
            for key in sorted(keys.keys() - self.expected.unjudged):
                self._read_object(at._replace(key=key), snapshot=(number, name))
        for name, key in sorted(bucket.keys.items()):
            if name not in self.expected.unjudged:
                self._read_object(at._replace(key=name))
                others = [*key.versions, *(each.version for each in key.removed if not each.version.is_null)]
                for version in others:
                    if version is not key.current and not version.is_marker and self._id_of(version):
                        self._read_object(at._replace(key=name), version)

    def _read(self, name: str, at: Place, **arguments: object) -> None:
        actual, request = self._send(name, at, self._with_ids(name, at, arguments)), f"{name} {_shown(at)}"
        wanted = [getattr(model, name)(at, **arguments) for model in self.expected.models]
        if not self._is_error(request, at, actual) and (wrong := self._differs_from_all(wanted, actual)):
            self._report(Broken.WRONG_SETTING if name == "settings" else Broken.WRONG_LISTING, request, wrong[1])

    def _read_totals(self, at: Place) -> None:
        try:
            headers = self.client.send(at._replace(api=SWIFT), "HEAD").headers
        except Failed:
            return  # The request for the settings has met the same.
        objects = [model.bucket(at).current_objects() for model in self.expected.models]
        for name, measure in (("object-count", lambda version: 1), ("bytes-used", lambda version: version.size)):
            by_key = [[measure(one[key]) if key in one else 0 for one in objects] for key in set().union(*objects)]
            least, most, shown = sum(map(min, by_key)), sum(map(max, by_key)), headers.get(f"x-container-{name}", "")
            most += self.unfreed_bytes * (name == "bytes-used")
            if not self.expected.unjudged and not (shown.isdigit() and least <= int(shown) <= most):
                self._report(Broken.WRONG_LISTING, f"totals {_shown(at)}", f"expected the {name} {most}, got {shown}")

    def _read_listing(self, name: str, at: Place, snapshot: tuple[int, str] | None = None) -> None:
        given, sent = ({"snapshot": each} for each in snapshot) if snapshot else ({}, {})
        actual, request = self._send(name, at, sent), f"{name} {_shown(at)} {sent or ''}"
        if self._is_error(request, at, actual):
            return
        entries = actual.get("entries", [])
        wanted = [getattr(model, name)(at, **given)["entries"] for model in self.expected.models]
        keys = [each["key"] for each in entries]
        if keys != sorted(keys, key=str.encode):
            self._report(Broken.WRONG_LISTING, request, "the keys are out of order")
        for key in sorted({*keys, *(each["key"] for one in wanted for each in one)} - self.expected.unjudged):
            own = [{"entries": [each for each in one if each["key"] == key]} for one in (entries, *wanted)]
            if wrong := self._differs_from_all(own[1:], own[0]):
                self._report(Broken.WRONG_LISTING, request, f"{key!r}: {wrong[1]}")
                return

    def _read_object(self, at: Place, version: Version | None = None, snapshot: tuple[int, str] | None = None) -> None:
        sent = {"version": self._id_of(version)} if version else {"snapshot": snapshot[1]} if snapshot else {}
        actual, request = self._send("get", at, sent), f"get {_shown(at)} {sent or ''}"
        wanted = list(self._possible_objects(at, version, snapshot and snapshot[0]))
        if actual.get("status") == 404 and _NOT_FOUND in wanted or self._is_error(request, at, actual):
            return
        present = [each for each in wanted if each != _NOT_FOUND]
        if not present:
            self._report(Broken.OLD_DATA, request, "it has been deleted, but is returned")
        elif wrong := self._differs_from_all(present, actual):
            body = actual.get("body", b"")
            is_old = (
                all(body != each["body"] for each in present) and md5(body).hexdigest() in self.expected.bodies[at.key]
            )
            broken = Broken.WEAKER_PROTECTION if wrong[0] in ("hold", "retention") else Broken.WRONG_DATA
            self._report(Broken.OLD_DATA if is_old else broken, request, wrong[1])

    def _possible_objects(self, at: Place, version: Version | None, snapshot: int | None) -> Iterator[dict]:
        for model in self.expected.models:
            labels = [each.label for each in reversed(model.bucket(at).key(at.key).versions)]
            if version and version.label not in labels:
                yield _NOT_FOUND
                continue
            try:
                yield model.get(at, labels.index(version.label) if version else None, snapshot)
            except Refused:
                yield _NOT_FOUND

    # Probes

    def record(self, probe: Probe, status: int) -> None:
        """Sends a request to the undamaged store, and keeps its response as the right one."""
        response = self.send(probe)
        assert response.status == status, (probe, response)
        self.expected.probes.append(probe._replace(status=status, content=_content(probe, response)))

    def probe(self, probe: Probe) -> None:
        response = self.send(probe)
        bucket, _, key = probe.target[1:].partition("?")[0].partition("/")
        who = probe.signer.access if probe.signer else "anybody"
        at, request = Place(0, S3, bucket, key), f"{probe.method} {probe.target} by {who}"
        actual = Failed(response).facts if response.status >= 300 else {}
        if key in self.expected.unjudged or response.status == probe.status >= 300:
            return
        if probe.status == 404 and not actual:
            self._report(Broken.OLD_DATA, request, "it has been deleted, but is returned")
        elif probe.status >= 300:
            self._judge_forbidden(request, at, actual)
        elif not self._is_error(request, at, actual) and (content := _content(probe, response)) != probe.content:
            broken = Broken.WEAKER_PROTECTION if probe.header else Broken.WRONG_DATA if key else Broken.WRONG_SETTING
            self._report(broken, request, f"expected {probe.content[:200]!r}, got {content[:200]!r}")

    def send(self, probe: Probe, headers: dict[str, str] | None = None) -> Response:
        headers = {"host": self.driver.host(0), **(headers or {})}
        if probe.signer:
            headers |= probe.signer.header(probe.method, probe.target, headers, sha256(probe.body), self.driver.now_s())
        return self.driver.request(0, probe.method, probe.target, headers, probe.body)

    # Responses

    def _send(self, name: str, at: Place, arguments: dict) -> dict:
        try:
            return getattr(self.client, name)(at, **arguments) or {}
        except Failed as failure:
            return failure.facts | {"status": failure.facts["status"] or 500}  # The error came after a 200.
        except (SyntaxError, ValueError, TypeError, KeyError, AssertionError) as error:
            return _GARBLED | {"text": repr(error)}

    def _is_error(self, request: str, at: Place, actual: dict, *, is_plain_write: bool = False) -> bool:
        """Records an error in response to a request that should have succeeded."""
        if (status := actual.get("status")) is None:
            return False
        message = actual["text"].partition("<Message>")[2].partition("<")[0] or actual["text"]
        text = f"{status} {actual.get('code', '')} {message}"
        if status >= 500:
            self.failures.append(Failure(request, at, is_plain_write, status, text))
        elif "is_garbled" in actual:
            self._report(Broken.WRONG_DATA if at.key else Broken.WRONG_LISTING, request, text)
        else:
            self._report(Broken.FALSE_404 if status == 404 else Broken.FALSE_REFUSAL, request, text)
        return True

    def _differs(self, wanted: dict, actual: dict) -> tuple[str, str] | None:
        """Returns the first difference. If there is none, the judge learns the ids in the response."""
        ids = self.expected.ids.copy()
        if (wrong := difference(wanted, actual, ids, 0)) is None:
            self.expected.ids = ids
        return wrong

    def _differs_from_all(self, wanted: list[dict], actual: dict) -> tuple[str, str] | None:
        for each in wanted:
            if (wrong := self._differs(each, actual)) is None:
                break
        return wrong

    def _report(self, broken: Broken, request: object, text: str) -> None:
        self.violations.append(Violation(broken, f"{str(request).strip()}: {text}"))


def place_of(step: Step) -> Place:
    return Place(0, step.arguments.get("api", S3), step.arguments["bucket"], step.arguments.get("key", ""))


def _arguments_of(step: Step) -> dict:
    return {name: value for name, value in step.arguments.items() if name not in _PLACE}


def _shown(at: Place) -> str:
    return f"{at.api}:/{at.bucket}/{at.key}".rstrip("/")


def _content(probe: Probe, response: Response) -> bytes:
    return response.headers.get(probe.header, "").encode() if probe.header else response.body
