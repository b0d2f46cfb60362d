"""A cluster's responses as lines of JSON, which one release records and later releases are compared with.

Each line has a request (the user, the port and the request itself) and its response. For errors and redirects only the
status is kept. Headers are kept only if they do not change between requests.
"""

import hashlib
import hmac
import json
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any
from urllib.parse import quote
from xml.etree import ElementTree

from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, Cluster, until

_LEFT_OUT = frozenset(
    {"connection", "content-length", "date", "x-objstore-consistency", "x-openstack-request-id", "x-trans-id"}
    | {"x-amz-id-2", "x-amz-replication-status", "x-amz-request-id"}
)
"""What is about a request or the proxy that answers it, or about a daemon's progress, and not about what is stored."""
_PERSONAL = "x-account-meta-temp-url-key"
"""Its value depends on the reader, so only its presence is compared. A recorded temporary URL tests the stored key."""
_BODY_MAX = 4096
"""Of a longer one the MD5 is kept."""
_QUIET_S = 10.0
"""Daemons with an interval of a second (everything.SETTINGS) that have changed nothing for so long are done."""


@dataclass(frozen=True)
class Question:
    """A request. user: "" for an anonymous client. port: That of a storage server, or 0 for the proxy.

    secret: The secret key that makes it a signed request of the S3 API. `user` is then the access key.
    """

    target: str
    method: str = "GET"
    user: str = "admin:admin"
    headers: Mapping[str, str] = field(default_factory=dict)
    port: int = 0
    secret: str = ""


@dataclass(frozen=True)
class Reply:
    status: int
    headers: Mapping[str, str]
    body: Any

    def agrees(self, recorded: Reply) -> bool:
        """Whether it says all that the recorded one said. It may say more."""
        return not self.differences(recorded)

    def differences(self, recorded: Reply) -> list[str]:
        """Returns one line for each recorded value that this reply lacks or contradicts."""
        return list(_differences("reply", asdict(self), asdict(recorded)))


def _differences(place: str, found: Any, recorded: Any) -> Iterator[str]:
    if isinstance(recorded, Mapping) and isinstance(found, Mapping):
        for key, value in recorded.items():
            if key not in found:
                yield f"{place}.{key}: missing, recorded {value!r}"
            elif key != _PERSONAL:
                yield from _differences(f"{place}.{key}", found[key], value)
    elif isinstance(recorded, list) and isinstance(found, list) and len(found) == len(recorded):
        for index, pair in enumerate(zip(found, recorded, strict=True)):
            yield from _differences(f"{place}[{index}]", *pair)
    elif found != recorded:
        yield f"{place}: {found!r}, recorded {recorded!r}"


def ask(cluster: Cluster, question: Question) -> Reply:
    headers = dict(question.headers)
    if question.secret:
        client = Client(cluster.address, Signer(question.user, question.secret))
        signed = client.ask(question.method, question.target, headers=headers)
        return _reply(signed.status, signed.headers.items(), signed.body)
    if question.user:
        headers["X-Auth-Token"] = cluster.token(question.user)
    address = ("127.0.0.1", question.port) if question.port else None
    answer = cluster.ask(question.method, question.target, headers, address=address)
    assert answer.status is not None and not answer.is_truncated, (question, answer)
    return _reply(answer.status, answer.headers, answer.body)


def _reply(status: int, headers: Iterable[tuple[str, str]], body: bytes) -> Reply:
    if status >= 300:
        return Reply(status, {}, None)
    told = {name.lower(): value for name, value in headers if name.lower() not in _LEFT_OUT}
    return Reply(status, told, _shown(body, told.get("content-type", "")))


def settled(cluster: Cluster, wanted: Callable[[Cluster], Iterable[Question]]) -> list[tuple[Question, Reply]]:
    """All answers to the wanted questions, once they stay as they are."""
    last: list[tuple[Question, Reply]] = []
    since = time.monotonic()

    def are_quiet() -> bool:
        nonlocal last, since
        found = [(question, ask(cluster, question)) for question in wanted(cluster)]
        if found != last:
            last, since = found, time.monotonic()
        return time.monotonic() - since > _QUIET_S

    until(are_quiet, "the answers stay as they are", patience_s=5 * PATIENCE_S, poll_s=1.0)
    return last


def unlike(cluster: Cluster, recorded: Iterable[tuple[Question, Reply]]) -> list[tuple[Question, Reply, Reply]]:
    """The questions that are not answered as recorded, with both answers."""
    found = ((question, ask(cluster, question), reply) for question, reply in recorded)
    return [(question, today, reply) for question, today, reply in found if not today.agrees(reply)]


def in_native_format(recorded: list[tuple[Question, Reply]]) -> list[tuple[Question, Reply]]:
    """Leaves out what the conversion of versions changes, according to doc/operations/upgrade.md."""
    accounts = {asked.target.split("/")[2] for asked, reply in recorded if "x-versions-enabled" in reply.headers}

    def changes(asked: Question, reply: Reply, name: str) -> bool:
        if name.startswith("x-account-") and name.endswith("-count"):
            return asked.target.partition("?")[0].split("/")[2] in accounts
        return name == "last-modified" and "x-versions-enabled" in reply.headers

    return [
        (asked, replace(reply, headers={k: v for k, v in reply.headers.items() if not changes(asked, reply, k)}))
        for asked, reply in recorded
        if "?version-id=" not in reply.headers.get("x-symlink-target", "")
    ]


def described(found: Iterable[tuple[Question, Reply, Reply]]) -> str:
    """Returns the result of unlike() as text, with one line for each value that differs."""
    return "\n".join(
        f"{question.method} {question.target} as {question.user or 'anonymous'}: {line}"
        for question, today, recorded in found
        for line in today.differences(recorded)
    )


def _shown(body: bytes, content_type: str) -> Any:
    if content_type.startswith("application/json"):
        return json.loads(body)
    if content_type.startswith("application/xml"):
        return _fields(ElementTree.fromstring(body))
    return body.decode("latin-1") if len(body) <= _BODY_MAX else hashlib.md5(body).hexdigest()


def _fields(element: ElementTree.Element) -> Any:
    """Returns an element's text, or its children by name, so that a later release may add elements."""
    children: dict[str, list[Any]] = {}
    for child in element:
        children.setdefault(child.tag.rpartition("}")[2], []).append(_fields(child))
    return children or element.text or ""


def written(answers: Iterable[tuple[Question, Reply]]) -> str:
    return "".join(
        json.dumps({"question": asdict(q), "reply": asdict(r)}, ensure_ascii=False) + "\n" for q, r in answers
    )


def read(text: str) -> list[tuple[Question, Reply]]:
    lines = (json.loads(line) for line in text.splitlines())
    return [(Question(**line["question"]), Reply(**line["reply"])) for line in lines]


# Questions


def questions(cluster: Cluster, user: str = "admin:admin") -> Iterator[Question]:
    """What there is to ask of a user's account, from its listings on."""

    def listed(target: str) -> Any:
        return ask(cluster, Question(f"{target}?format=json", user=user)).body

    account = f"/v1/AUTH_{user.partition(':')[0]}"
    yield Question(account, "HEAD", user)
    yield Question(f"{account}?format=json", user=user)
    for row in listed(account):
        container = f"{account}/{quote(row['name'])}"
        yield Question(container, "HEAD", user)
        yield Question(f"{container}?format=json", user=user)
        for item in listed(container):
            yield from _of_an_object(cluster, f"{container}/{quote(item['name'])}", user)
        yield from _of_versions(cluster, container, user)


def _of_an_object(cluster: Cluster, target: str, user: str) -> Iterator[Question]:
    whole = Question(target, user=user)
    yield whole
    itself = Question(f"{target}?symlink=get&multipart-manifest=get", user=user)
    if ask(cluster, itself) != ask(cluster, whole):
        yield itself


def _of_versions(cluster: Cluster, container: str, user: str) -> Iterator[Question]:
    listing = Question(f"{container}?format=json&versions=true", user=user)
    rows = ask(cluster, listing).body
    if any(row["version_id"] != "null" for row in rows):
        yield listing
        for row in rows:
            yield Question(f"{container}/{quote(row['name'])}?version-id={row['version_id']}", user=user)


def temporary_url(target: str, key: str, expires: int) -> Question:
    """Returns an anonymous GET with a temporary URL."""
    signature = hmac.new(key.encode(), f"GET\n{expires}\n{target}".encode(), hashlib.sha256).hexdigest()
    return Question(f"{target}?temp_url_sig={signature}&temp_url_expires={expires}", user="")
