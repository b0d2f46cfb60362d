"""The record of one finished action: a client's request, a request to the console, or a command.

No field contains a secret. All names are text, and a field that does not apply or is unknown is empty.
doc/decisions/0059-request-records.md describes where records arise and where they go.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

APIS = ("s3", "swift", "iam", "sts", "admin", "console", "command", "system")
"""The values of RequestRecord.api. `admin` is MinIO's admin API, and `system` marks a loss_record()."""
S3, SWIFT, IAM, STS, ADMIN, CONSOLE, COMMAND, SYSTEM = APIS
COPY_SOURCE_ACTION = "GetCopySource"
"""The action of the item for the object that a copy reads."""


class RequestItem(NamedTuple):
    """One of several objects that a request acted on, such as a key of DeleteObjects or the source of a copy."""

    action: str
    account: str
    bucket: str
    key: str
    version_id: str
    status: int
    error: str
    rule: str


class AccessLogFacts(NamedTuple):
    """What only the access logs of buckets need to know about a request (access_log.py).

    settings: The stored logging setting of each logged bucket that the request touched, by (account, bucket).
    signature: AWS4-HMAC-SHA256, AWS, or "" for a request without an S3 signature.
    content_bytes: The size of an uploaded object if its body is framed in chunks, and otherwise 0.
    stated_bytes: The size of the whole content that the headers of the response state, if it is known.
    by_acl: The account, bucket and key of each target that an ACL of S3 has allowed.
    """

    settings: Mapping[tuple[str, str], str]
    protocol: str = ""
    host: str = ""
    referer: str = ""
    signature: str = ""
    is_presigned: bool = False
    tls_version: str = ""
    content_bytes: int = 0
    stated_bytes: int | None = None
    by_acl: frozenset[tuple[str, str, str]] = frozenset()


class RequestRecord(NamedTuple):
    """A finished action.

    at_s: When it began, in seconds since 1970.
    api: One of APIS.
    action: The operation, such as PutObject, or the command, such as `user add`.
    account: The Swift account that holds the bucket. It is empty if an S3 request ended before authorization.
    user: The authenticated caller as account:user, or the local user of a command. It is empty for an anonymous caller.
    access_key: The ID of the access key that the request named, also if its signature was wrong.
    client: The client's address.
    status: The HTTP status, which is 499 for an incomplete response. For a command it is the exit code.
    error: The error code of S3, IAM or STS, or the reason phrase of another error status.
    received_bytes, sent_bytes: The sizes of the bodies.
    rule: The rule that allowed or denied the request, in words.
    path: The request target as it was sent, without the values of parameters that could be secrets.
    detail: What else identifies the action, such as the user that it creates or the name that a failed login claimed.
    items: The further objects that it acted on. They add no requests and no bytes.
    access_log: It is None unless a bucket of the request has an access log.
    counts_as: The counted_name() of the user whose usage includes the request, or "" for `user`. No log shows it.
    session: The name of the session, if the caller has temporary credentials with one.
    """

    at_s: float
    request_id: str
    api: str
    action: str
    account: str = ""
    bucket: str = ""
    key: str = ""
    version_id: str = ""
    user: str = ""
    access_key: str = ""
    client: str = ""
    status: int = 0
    error: str = ""
    received_bytes: int = 0
    sent_bytes: int = 0
    duration_s: float = 0.0
    first_byte_s: float = 0.0
    rule: str = ""
    method: str = ""
    path: str = ""
    user_agent: str = ""
    detail: str = ""
    items: tuple[RequestItem, ...] = ()
    access_log: AccessLogFacts | None = None
    counts_as: str = ""
    session: str = ""

    def item_records(self) -> Iterator[RequestRecord]:
        """Yields a record for each item, which has the request's ID and caller, and names its action in `detail`."""
        whole = self._replace(received_bytes=0, sent_bytes=0, detail=f"part of {self.action}", items=())
        return (whole._replace(**item._asdict()) for item in self.items)


def loss_record(at_s: float, count: int) -> RequestRecord:
    """Returns the record that takes the place of lost ones in an audit log."""
    return RequestRecord(at_s, "", SYSTEM, "RecordsLost", error="RecordsLost", detail=f"count={count}")
