"""The end of the event stream of a user who is disabled."""

import json

from objstore.proxy.s3.operations import watching
from tests.integration.proxy.s3.test_watching import CHANGES, Listener, eventually
from tests.support.minio_admin import Admin


def test_every_line_is_json_when_the_stream_ends(site, monkeypatch):
    monkeypatch.setattr(watching, "TICK_S", 0.02)
    monkeypatch.setattr(watching, "IDLE_CHECK_S", 0.05)
    admin = Admin(site)
    user = admin.user("readwrite")
    listener = Listener(site, f"/{site.bucket()}?{CHANGES}", user)
    try:
        assert listener.response.status == 200
        admin("PUT", "set-user-status", accessKey=user.access, status="disabled")
        eventually(lambda: listener.task.is_done, "the listener ends")
    finally:
        listener.close()
    assert [json.loads(line) for line in listener.text.splitlines()] == [{"Records": None}]
