"""proxy/server/responses.py: the upload that the replicas of a write report as replaced."""

from types import SimpleNamespace

import pytest

from objstore.core.wire.object_change import REPLACED_UPLOAD
from objstore.proxy.server.responses import replaced_upload
from objstore.proxy.server.write.replicated_write import WriteReply


@pytest.mark.parametrize(
    ("reports", "expected"), [("aaa", "a"), ("-aa", "a"), ("baa", "a"), ("a--", None), ("a-", None), ("aabb", None)]
)
def test_only_an_upload_that_most_replicas_name_is_reported(reports, expected):
    replies = [
        WriteReply(slot, 201, {} if each == "-" else {REPLACED_UPLOAD: each}, b"") for slot, each in enumerate(reports)
    ]
    assert replaced_upload(SimpleNamespace(prepare_replies=(), replies=replies)).get(REPLACED_UPLOAD) == expected
