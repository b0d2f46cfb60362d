"""If-Match and If-None-Match of a write: about the object that it would replace.

They are looked at before the body is taken, so that a refusal costs nobody a transfer, and again when it has come
whole: the proxy stores it only if no other write comes between (proxy/compare.py), which sees to `If-None-Match: *` by
itself.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from objstore.core.conditional import entity_tags
from objstore.http.environ import SETTLES
from objstore.http.response import Response
from objstore.http.status import HTTPStatus
from objstore.s3 import etags
from objstore.s3.call import Call
from objstore.s3.errors import S3Error

Facts = Mapping[str, object]


class Condition:
    """What has to hold of the object that a write is about."""

    __slots__ = ()

    def check(self) -> None:
        """Before the write. Raises S3Error when it does not hold, nor by a write that may still come to light."""
        if self.refusal() is not None:
            self.judge({SETTLES: True})

    def judge(self, facts: Facts) -> None:
        """Raises S3Error when it does not hold now. facts: for the read that finds out."""
        raise NotImplementedError

    def refusal(self) -> Response | None:
        """For http.environ.CONDITION."""
        try:
            self.judge({})
        except S3Error as error:
            return Response(error.status)
        return None


@dataclass(frozen=True, slots=True)
class WriteCondition(Condition):
    """match, none_match: tags without quotes, None where the client did not ask."""

    call: Call
    match: tuple[str, ...] | None
    none_match: tuple[str, ...] | None

    @classmethod
    def of(cls, call: Call) -> WriteCondition | None:
        """None for a write that has none, or one that the proxy sees to."""
        match, none_match = call.environ.get("HTTP_IF_MATCH"), call.environ.get("HTTP_IF_NONE_MATCH")
        if match is None and none_match in (None, "*"):
            return None
        return cls(
            call,
            None if match is None else entity_tags(match),
            None if none_match is None else entity_tags(none_match, weakly=True),
        )

    def judge(self, facts: Facts) -> None:
        etag = _current_etag(self.call, facts)
        if self.match is not None:
            if etag is None:
                raise S3Error("NoSuchKey", fields={"Key": self.call.key})
            if "*" not in self.match and etag not in self.match:
                raise S3Error("PreconditionFailed", fields={"Condition": "If-Match"})
        if self.none_match is not None and etag is not None and ("*" in self.none_match or etag in self.none_match):
            raise S3Error("PreconditionFailed", fields={"Condition": "If-None-Match"})


def _current_etag(call: Call, facts: Facts) -> str | None:
    """Of the object that the call is about; None where there is none. Raises S3Error."""
    answer = call.ask("HEAD", key=call.key, headers={"x-newest": "true"}, facts=facts)
    if answer.status == HTTPStatus.NOT_FOUND:
        answer.discard()
        return None
    if not answer.is_success:
        raise call.failure(answer)
    answer.discard()
    return etags.etag_of(answer.headers)
