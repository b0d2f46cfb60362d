"""Replays a recorded conversation against an endpoint: sends its steps in order and collects the differences."""

import json
import time
import tomllib
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from urllib.parse import quote
from xml.etree import ElementTree

from tests.replay.client import Answer, Outgoing, chunked, exchange, head_bytes
from tests.replay.placeholders import UnknownPlaceholder, to_bytes
from tests.replay.run import SETTLE_POLL_S, SETTLE_S, Result, StepResult
from tests.replay.world import TargetError
from tests.s3 import forms
from tests.s3.signing import Signer, sha256
from tests.s3_replay.cases import Auth, Case, Expected, Request, Step
from tests.s3_replay.compare import differences, parsed
from tests.s3_replay.values import Values, body_bytes

USERS: Mapping[str, tuple[str, str]] = {
    "main": ("test:tester", "testing"),
    "alt": ("test2:tester2", "testing2"),
    "unknown": ("nobody:here", "no secret"),
}
"""Access key and secret; those of tests/replay have the same accounts."""
EXCEPTIONS = Path(__file__).parent / "exceptions.toml"
_PAGES_MAX = 100
_BYPASS = {"x-amz-bypass-governance-retention": "true"}


@dataclass(frozen=True, slots=True)
class Exceptions:
    """unserved: subresources of which there is no operation; cases that ask for one are not played. skipped: reasons by
    case. instead: by case and step (counted from 1), the answer that we give on purpose."""

    unserved: frozenset[str] = frozenset()
    skipped: Mapping[str, str] = field(default_factory=dict)
    why: Mapping[str, str] = field(default_factory=dict)
    instead: Mapping[str, Mapping[int, Mapping[str, object]]] = field(default_factory=dict)

    @classmethod
    def load(cls, path: Path = EXCEPTIONS) -> Exceptions:
        raw = tomllib.loads(path.read_text(encoding="utf-8"))
        differing = raw.get("differs", {})
        return cls(
            frozenset(raw["unserved"]),
            raw.get("skipped", {}),
            {name: case["why"] for name, case in differing.items()},
            {name: {int(step): value for step, value in case["instead"].items()} for name, case in differing.items()},
        )

    def skips(self, case: Case) -> str:
        """The reason why a case is not played, or ''."""
        asked = {name for step in case.steps for name in _parameters(step.request.target)}
        missing = ", ".join(f"?{name}" for name in sorted(asked & self.unserved))
        return self.skipped.get(case.id) or (f"{missing} is not served" if missing else "")


def _parameters(target: str) -> list[str]:
    return [item.partition("=")[0] for item in target.partition("?")[2].split("&")]


class Endpoint:
    """Where the conversations are played. users: access key and secret by name."""

    def __init__(self, host: str, port: int, users: Mapping[str, tuple[str, str]] = USERS) -> None:
        self.address = (host, port)
        self.host = f"{host}:{port}"
        self._users = USERS | dict(users)
        self._ids: dict[str, str] = {}

    def signer(self, user: str) -> Signer:
        return Signer(*self._users[user])

    def user_id(self, user: str) -> str:
        """The canonical id, as a list of the user's buckets tells it."""
        if user not in self._ids:
            answer = self.send(Request("GET", "/", auth=Auth(user)))
            if answer.status != 200:
                raise TargetError(f"{user} may not list buckets at {self.host}: {answer.status} {answer.body[:200]!r}")
            self._ids[user] = parsed(answer.body)["ListAllMyBucketsResult"]["Owner"][0]["ID"][0]
        return self._ids[user]

    def values(self) -> Values:
        return Values(f"http://{self.host}", lambda user: self._users[user][0], self.user_id)

    def send(self, request: Request) -> Answer:
        """A request without placeholders."""
        return exchange(self.address, self.signed(request, to_bytes(request.body)))

    def signed(self, request: Request, body: bytes) -> Outgoing:
        """The bytes of an expanded request. body: of it."""
        target, headers = request.target, {"Host": self.host, **request.headers}
        names = {name.lower() for name in headers}
        if request.waits and "expect" not in names:
            headers["Expect"] = "100-continue"
        content = sha256(body)
        if "transfer-encoding" in names:
            body = chunked(body)
        elif "content-length" not in names and (body or request.method in ("PUT", "POST")):
            headers["Content-Length"] = str(len(body))
        auth = request.auth
        if auth.user is not None and auth.how not in ("none", "post-policy"):
            signer = self.signer(auth.user)
            if auth.has_wrong_secret:
                signer = replace(signer, secret=signer.secret + "?")
            now_s = time.time()
            if auth.how == "v4-query":
                target = signer.url(request.method, target, headers, auth.expires_s, now_s)
            elif auth.how == "v2-header":
                headers |= signer.header_v2(request.method, target, headers, now_s)
            else:
                headers |= signer.header(request.method, target, headers, content, now_s)
        pairs = [(to_bytes(name), to_bytes(value)) for name, value in headers.items()]
        head = head_bytes(to_bytes(request.method), to_bytes(target), b"HTTP/1.1", pairs)
        return Outgoing(head, body, waits=request.waits, is_head=request.method == "HEAD")

    # Buckets that are left

    def buckets(self, user: str) -> list[str]:
        document = parsed(self.send(Request("GET", "/", auth=Auth(user))).body)
        found = document["ListAllMyBucketsResult"].get("Buckets", [""])[0]
        return [bucket["Name"][0] for bucket in found["Bucket"]] if found else []

    def remove(self, user: str, bucket: str) -> None:
        """A bucket and what is in it. Raises TargetError when it stays."""
        auth = Auth(user)
        for _ in range(_PAGES_MAX):
            answer = self.send(Request("DELETE", f"/{bucket}", auth=auth))
            if answer.status in (204, 404):
                return
            deletions = [Request("DELETE", target, auth=auth) for target in self._contents(bucket, auth)]
            refused = [each for each in deletions if self.send(each).status == 403]
            if any(self.send(replace(each, headers=_BYPASS)).status == 403 for each in refused):
                time.sleep(0.5)  # Some cases leave a version in compliance mode for ten seconds.
        raise TargetError(f"{bucket} cannot be removed: {answer.status} {answer.body[:200]!r}")

    def _contents(self, bucket: str, auth: Auth) -> list[str]:
        """What has to be deleted: versions where they are served, else objects; and uploads."""
        found = []
        for query, kinds in (("versions", ("Version", "DeleteMarker")), ("uploads", ("Upload",)), ("", ("Contents",))):
            answer = self.send(Request("GET", f"/{bucket}?{query}", auth=auth))
            if answer.status != 200:
                continue
            ((_, content),) = parsed(answer.body).items()
            for item in (item for kind in kinds for item in content.get(kind, [])):
                target = f"/{bucket}/{quote(item['Key'][0], safe='')}"
                given = [f"{name}={quote(item[element][0], safe='')}"
                         for name, element in (("versionId", "VersionId"), ("uploadId", "UploadId"))
                         if element in item]  # fmt: skip
                found.append(f"{target}?{given[0]}" if given else target)
        return found


def run_case(case: Case, endpoint: Endpoint, exceptions: Exceptions) -> Result:
    """Every step, also after one that differs (later ones often explain it). The buckets that it makes are removed.

    Never raises for what the endpoint does; what could not be done stands in Result.error.
    """
    reason = exceptions.skips(case)
    if reason:
        return Result(case, skipped=reason)
    result = Result(case, quirk=exceptions.why.get(case.id, ""))
    instead = exceptions.instead.get(case.id, {})
    conversation = _Conversation(endpoint)
    try:
        if any(step.request.target == "/" for step in case.steps):
            for user in ("main", "alt"):
                for bucket in endpoint.buckets(user):
                    endpoint.remove(user, bucket)
        for number, step in enumerate(case.steps, start=1):
            result.steps.append(conversation.play(number, _changed(step, instead.get(number))))
        for user, bucket in conversation.made:
            endpoint.remove(user, bucket)
    except (OSError, TargetError, UnknownPlaceholder, ValueError, KeyError, ElementTree.ParseError) as error:
        result.error = f"{type(error).__name__}: {error}"
    return result


def _changed(step: Step, instead: Mapping[str, object] | None) -> Step:
    return step if instead is None else replace(step, expected=Expected(**instead))


class _Conversation:
    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._values = endpoint.values()
        self.made: list[tuple[str, str]] = []
        """Buckets, and the users who made them."""

    def play(self, number: int, step: Step) -> StepResult:
        """What was recorded after a pause is asked for until the answer is as recorded."""
        body = body_bytes(step.request.body, self._values.expand)
        self._values.sent(body)
        end_s = time.monotonic() + (SETTLE_S if step.pause_s else 0.0)
        while (result := self._asked(number, step, body)).differences and time.monotonic() < end_s:
            time.sleep(SETTLE_POLL_S)
        return result

    def _form(self, request: Request, file: bytes) -> bytes:
        """Returns the body of a POST upload, with its policy encoded and signed."""
        assert request.auth.user is not None
        policy = b64encode(self._values.expand(json.dumps(request.policy)).encode()).decode()
        signature = forms.signature_v2(self._endpoint.signer(request.auth.user).secret, policy)
        computed = {"{policy}": policy, "{signature}": signature}
        return forms.form_body(
            (name, file, *(each["filename"] for each in more))
            if name == "file"
            else (name, computed.get(value) or self._values.expand(value))
            for name, value, *more in request.form
        )

    def _asked(self, number: int, step: Step, body: bytes) -> StepResult:
        request, values = step.request, self._values
        target = values.expand(request.target, is_encoded=True)
        headers = {
            name: values.expand(value, body, is_encoded=name.lower() == "x-amz-copy-source")
            for name, value in request.headers.items()
        }
        if request.form:
            headers["Content-Type"], body = forms.CONTENT_TYPE, self._form(request, body)
        outgoing = self._endpoint.signed(replace(request, target=target, headers=headers), body)
        answer = exchange(self._endpoint.address, outgoing)
        if request.method == "PUT" and answer.status == 200 and request.auth.user and target.count("/") == 1:
            if "?" not in target:
                self.made.append((request.auth.user, target[1:]))
        return StepResult(
            number, f"{request.method} {target[:200]}", answer, differences(step.expected, answer, values, target)
        )
