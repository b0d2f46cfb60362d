"""The If-Match and If-None-Match preconditions of a write, which refer to the object that it would replace.

They are checked before the body is read, so that a refusal wastes no transfer, and again when the whole body has
arrived, unless the object is unchanged. The proxy then stores the object only if no other write intervenes
(proxy/server/consistency/conditional_write.py).
The proxy handles `If-None-Match: *` by itself, except in a copy, where the Swift API would apply it to the source.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from objstore.core.http.conditional import entity_tags
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION, RESOLVES_IN_DOUBT
from objstore.http.wsgi.hooks import PassedCondition
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol import etags
from objstore.proxy.s3.protocol.errors import S3Error

EnvironEntries = Mapping[str, object]


class Precondition:
    """A requirement on the current state of the object that a write targets."""

    __slots__ = ()

    def check(self) -> None:
        """Checks the precondition before the write. Raises S3Error if it fails even after in-doubt writes are
        resolved."""
        if self.refusal() is not None:
            self.judge({RESOLVES_IN_DOUBT: True})

    def judge(self, facts: EnvironEntries) -> None:
        """Raises S3Error if the precondition fails now. facts holds environ entries for the read that checks it."""
        raise NotImplementedError

    def refusal(self) -> Response | None:
        """Returns a response that refuses the write, or None. This is the callback for environ.CONDITION."""
        try:
            self.judge({})
        except S3Error as error:
            return Response(error.status)
        return None


@dataclass(frozen=True, slots=True)
class WriteCondition(Precondition):
    """If-Match and If-None-Match. Each field holds unquoted entity tags, or None if the header is absent."""

    call: S3Call
    match: tuple[str, ...] | None
    none_match: tuple[str, ...] | None
    _timestamps: dict[str, str] = field(default_factory=dict, init=False, compare=False)
    """Those of the object that judge() has last found."""

    @classmethod
    def of(cls, call: S3Call) -> WriteCondition | None:
        """Returns the request's precondition, or None if it has none or the proxy handles it."""
        match, none_match = call.environ.get("HTTP_IF_MATCH"), call.environ.get("HTTP_IF_NONE_MATCH")
        is_copy = "HTTP_X_AMZ_COPY_SOURCE" in call.environ
        if match is None and (none_match is None or (none_match == "*" and not is_copy)):
            return None
        return cls(
            call,
            None if match is None else entity_tags(match),
            None if none_match is None else entity_tags(none_match, weakly=True),
        )

    def passed(self) -> EnvironEntries:
        """Works like check(). Returns environ entries that let the proxy skip it while the object is unchanged."""
        self.check()
        return {CONDITION: PassedCondition(self.refusal, dict(self._timestamps))} if self._timestamps else {}

    def judge(self, facts: EnvironEntries) -> None:
        headers = _current_headers(self.call, facts)
        etag = None if headers is None else etags.etag_of(headers)
        self._timestamps.clear()
        if headers is not None and WRITTEN in headers and CHANGED in headers:
            self._timestamps.update({WRITTEN: headers[WRITTEN], CHANGED: headers[CHANGED]})
        if self.match is not None:
            if etag is None:
                raise S3Error("NoSuchKey", fields={"Key": self.call.key})
            if "*" not in self.match and etag not in self.match:
                raise S3Error("PreconditionFailed", fields={"Condition": "If-Match"})
        if self.none_match is not None and etag is not None and ("*" in self.none_match or etag in self.none_match):
            raise S3Error("PreconditionFailed", fields={"Condition": "If-None-Match"})


def _current_headers(call: S3Call, facts: EnvironEntries) -> Mapping[str, str] | None:
    """Returns the headers of the call's object, or None if the object does not exist. Raises S3Error."""
    response = call.subrequest("HEAD", key=call.key, headers={"x-newest": "true"}, facts=facts)
    if response.status == HTTPStatus.NOT_FOUND:
        response.discard()
        return None
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return response.headers
