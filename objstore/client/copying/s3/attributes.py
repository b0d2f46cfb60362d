"""Reads and writes the attributes of a version that can change without a new version: its lock, tags and ACL.

Each attribute is a text, which is '' if it is not set. Stores leave an attribute out of the headers of a GET or HEAD if
the caller may not read it, so only the response of its own subresource proves that it is not set.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl, quote, urlencode

from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.s3.acls import grant_headers, grants_of
from objstore.client.copying.version import ObjectVersion
from objstore.client.s3 import S3Client, S3Refused, response_document
from objstore.http.s3_documents import Content, document, text_in
from objstore.http.status import HTTPStatus

HOLD, RETENTION, TAGS, ACL = "legal-hold", "retention", "tagging", "acl"
"""The attributes are named after their subresources."""
LOCKS = (HOLD, RETENTION)
BYPASS = {"x-amz-bypass-governance-retention": "true"}
_NO_LOCK = frozenset({"NoSuchObjectLockConfiguration", "ObjectLockConfigurationNotFoundError", "InvalidRequest"})
"""The last code is the response for a bucket without object lock."""
_ROUNDING = timedelta(seconds=1)
"""Stores keep the date of a retention with different precisions."""


@dataclass(frozen=True, slots=True)
class VersionAttributes:
    """The attributes of one version in one store. All methods raise ClientError.

    path, query: Select the version.
    """

    s3: S3Client
    path: str
    query: Mapping[str, str]

    def read(self, name: str) -> tuple[str, str]:
        """Returns an attribute, and the part of it that another store cannot have."""
        try:
            body = self.s3.request("GET", self.path, {name: "", **self.query}).body
        except S3Refused as error:
            if error.status == HTTPStatus.NOT_IMPLEMENTED or (name in LOCKS and error.code in _NO_LOCK):
                return "", ""
            raise
        if name == ACL:
            return grants_of(body)
        if name == TAGS:
            tags = response_document(body, "Tagging").iterfind("TagSet/Tag")
            pairs = sorted((tag.findtext("Key") or "", tag.findtext("Value") or "") for tag in tags)
            return urlencode(pairs, quote_via=quote), ""
        if name == HOLD:
            return "ON" if text_in(response_document(body, "LegalHold"), "Status") == "ON" else "", ""
        retention = response_document(body, "Retention")
        return _retention(text_in(retention, "Mode"), text_in(retention, "RetainUntilDate")), ""

    def write(self, name: str, value: str, *, owner: str = "", bypasses: bool = False) -> None:
        """owner: The id of the owner in an ACL. bypasses: Whether a retention in governance mode may be lifted."""
        body = b""
        headers: Mapping[str, str] = {}
        if name == TAGS:
            pairs = parse_qsl(value, keep_blank_values=True)
            tags: list[tuple[str, Content]] = [("Tag", [("Key", key), ("Value", text)]) for key, text in pairs]
            body = document("Tagging", [("TagSet", tags)])
        elif name == ACL:
            headers = grant_headers(value, owner)
        elif name == HOLD:
            body = document("LegalHold", [("Status", value or "OFF")])
        else:
            mode, _, until = value.partition(" ")
            body = document("Retention", [("Mode", mode), ("RetainUntilDate", until)] if value else "")
            headers = BYPASS if bypasses else {}
        self.s3.request("PUT", self.path, {name: "", **self.query}, body, headers)

    def unlock(self, written: Mapping[str, str]) -> Mapping[str, str]:
        """Lifts the lock that a copy was given, and returns the headers for its deletion.

        written: The attributes that were copied. Raises NotCopyable if the version has any other lock.
        """
        current = {name: self.read(name)[0] for name in LOCKS} if any(map(written.get, LOCKS)) else {}
        for name, value in current.items():
            if not covers(name, written.get(name, ""), value):
                raise NotCopyable(f"the copy was not removed, because its {name} was set in the destination")
        if current.get(RETENTION, "").startswith("COMPLIANCE"):
            raise NotCopyable("the copy was not removed, because its retention in compliance mode has not ended")
        if current.get(HOLD):
            self.write(HOLD, "")
        return BYPASS if current.get(RETENTION) else {}


def attributes_of(version: ObjectVersion) -> dict[str, str]:
    """Returns the tags and the lock of a version, as far as they are set."""
    retention = version.retention.value
    found = {
        TAGS: urlencode(sorted(parse_qsl(version.tags.value, keep_blank_values=True)), quote_via=quote),
        HOLD: "ON" if version.hold.value == "ON" else "",
        RETENTION: _retention(retention.mode, retention.until) if retention else "",
    }
    return {name: value for name, value in found.items() if value}


def write_headers(attributes: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers that give a new version these tags and this lock."""
    mode, _, until = attributes.get(RETENTION, "").partition(" ")
    lock = {"mode": mode, "retain-until-date": until, HOLD: attributes.get(HOLD, "")}
    found = {"x-amz-tagging": attributes.get(TAGS, "")} | {f"x-amz-object-lock-{name}": lock[name] for name in lock}
    return {name: value for name, value in found.items() if value}


def shown_in(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the parts of a lock that the headers of a GET or HEAD show. Raises NotCopyable."""
    mode, until, hold = (headers.get(f"x-amz-object-lock-{name}") for name in ("mode", "retain-until-date", HOLD))
    shown = {RETENTION: _retention(mode, until)} if mode or until else {}
    return shown | ({HOLD: "ON" if hold == "ON" else ""} if hold else {})


def covers(name: str, lock: str, other: str) -> bool:
    """Returns whether a legal hold or a retention protects at least as well as another one."""
    if not other or (name == RETENTION and not _is_in_force(other)):
        return True
    if not lock or name == HOLD:
        return bool(lock)
    is_weaker_mode = other.startswith("COMPLIANCE") and not lock.startswith("COMPLIANCE")
    return not is_weaker_mode and _end_of(other) - _end_of(lock) < _ROUNDING


def is_same(name: str, value: str, other: str) -> bool:
    """Returns whether two values of an attribute have the same effect."""
    return covers(name, value, other) and covers(name, other, value) if name in LOCKS else value == other


def _retention(mode: str | None, until: str | None) -> str:
    retention = f"{mode or ''} {until or ''}"
    return retention if retention.strip() and _is_in_force(retention) else ""


def _is_in_force(retention: str) -> bool:
    return _end_of(retention) > datetime.now(UTC)


def _end_of(retention: str) -> datetime:
    try:
        end = datetime.fromisoformat(retention.partition(" ")[2])
    except ValueError:
        raise NotCopyable(f"the retention {retention!r} has no valid date") from None
    return end.replace(tzinfo=end.tzinfo or UTC)
