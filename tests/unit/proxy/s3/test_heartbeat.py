"""proxy/s3/heartbeat.py: a response that starts before the work is done and reports the result at its end."""

from xml.etree.ElementTree import fromstring

import pytest

from objstore.http.s3_documents import document
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.heartbeat import with_heartbeat
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.runtime import green
from tests.support.pipeline import make_environ

COPIED = document("CopyObjectResult", [("ETag", "x")])


class Work:
    """Work that finishes when it is released, with a scripted result."""

    def __init__(self, outcome):
        self.outcome = outcome
        self.may_end = green.Future()
        self.is_given_up = False

    def __call__(self):
        try:
            self.may_end.wait()
        except BaseException:
            self.is_given_up = True
            raise
        if isinstance(self.outcome, Exception):
            raise self.outcome
        return self.outcome


def begun(work):
    """The answer to work that takes longer than one waits."""
    return with_heartbeat(make_environ("PUT", "/photos/a"), work, interval_s=0.001)


def test_work_that_is_done_soon_is_answered_as_it_is():
    answer = Response(200, {"x-amz-version-id": "1"}, COPIED)
    assert with_heartbeat({}, lambda: answer) is answer
    refused = Work(S3Error("NoSuchKey"))
    refused.may_end.set()
    with pytest.raises(S3Error, match="NoSuchKey"):
        with_heartbeat({}, refused)


def test_work_that_is_done_at_the_very_moment_counts_as_soon():
    answer = Response(200, {}, COPIED)
    assert with_heartbeat({}, lambda: answer, interval_s=0) is answer


@pytest.mark.parametrize(
    ("outcome", "code"),
    [
        (Response(200, {}, COPIED), None),
        (S3Error("NoSuchKey"), "NoSuchKey"),
        (ValueError("unexpected"), "InternalError"),
    ],
    ids=["done", "refused", "broken"],
)
def test_what_came_of_it_stands_in_the_document(outcome, code):
    work = Work(outcome)
    answer = begun(work)
    pieces = iter(answer.body)
    sent = [next(pieces), next(pieces)]
    assert answer.status == 200 and sent[0].startswith(b"<?xml") and sent[1] == b" "
    work.may_end.set()
    root = fromstring(b"".join([*sent, *pieces]))
    assert root.findtext("Code") == code and root.tag.endswith("Error" if code else "CopyObjectResult")


@pytest.mark.parametrize("read", [0, 2], ids=["before it is read", "while it is read"])
def test_work_ends_with_the_client_who_wants_it(read):
    work = Work(Response(200, {}, COPIED))
    body = begun(work).body
    pieces = iter(body)
    for _ in range(read):
        next(pieces)
    body.close()
    green.sleep()
    assert work.is_given_up
