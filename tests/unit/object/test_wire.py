"""Recorded conversations with an object server, replayed: vectors/wire/{object,updater,direct-object}.jsonl.

Requests to the four recorded servers go to one app that has all four drives. Everything is compared except error bodies
and their accompanying texts.
"""

import json
from base64 import b64decode
from pathlib import Path

from tests.support.object_server import FakeBody, ObjectNode

VECTORS = Path(__file__).parents[2] / "vectors" / "wire"
IGNORED = {"x-backend-durable-timestamp", "date", "connection", "server"}
NOT_OURS = {
    "direct-object.healthcheck#1": "answered by a filter, not by the app",
    "direct-object.put-bad-length#1": "refused by the HTTP layer",
    "direct-object.get-bad-partition#1": "the engine finds an object by its hash",
    "object.put-507#2": "the device was unmounted by hand",
}


def recorded(name):
    with open(VECTORS / f"{name}.jsonl") as lines:
        for line in lines:
            record = json.loads(line)
            if record["to"].startswith("object") and record["from"] != "client":
                yield record


def conversation():
    """What the proxy sent, in the order it was recorded, then what was typed by hand."""
    yield from recorded("object")
    yield from (record for record in recorded("updater") if record["from"] == "proxy-server")
    yield from recorded("direct-object")


def body_of(record):
    body = record["request"].get("body", "")
    return b64decode(body["base64"]) if isinstance(body, dict) else body.encode()


def play(node, record, device=None):
    request = record["request"]
    path = request["path"]
    if device is not None:
        path = f"/{device}/" + path.split("/", 2)[2]
    headers = {}
    for name, value in request["headers"]:
        # JSON holds header values as text; on the wire they are UTF-8, in WSGI their bytes as code points.
        headers[name.lower()] = value.encode().decode("latin-1")
    return node.call(request["method"], path, headers, FakeBody([body_of(record)]))


def expected_headers(record):
    return {
        name.lower(): value.encode().decode("latin-1")
        for name, value in record["response"]["headers"]
        if name.lower() not in IGNORED
    }


def check(record, answer):
    assert answer.status == record["response"]["status"]
    # What begins with X-Objstore is said to proxies of ours; others pass it over.
    headers = {
        name: value
        for name, value in answer.headers.items()
        if name not in IGNORED and not name.startswith(("x-objstore-", "x-backend-objstore-"))
    }
    wanted = expected_headers(record)
    is_error = record["response"]["status"] >= 400 or isinstance(record["response"]["body"], dict)
    if is_error or answer.status == 204:
        for each in (headers, wanted):
            each.pop("content-length", None)
            each.pop("allow", None)
            if each.get("content-type", "").startswith(("text/html", "text/plain")):
                each.pop("content-type", None)
    if wanted.get("content-type", "").startswith("multipart"):
        headers.pop("content-type")
        wanted.pop("content-type")
    assert headers == wanted
    body = record["response"]["body"]
    if isinstance(body, str) and not is_error and record["request"]["method"] != "HEAD":
        if "boundary" in answer.headers.get("content-type", ""):
            return
        assert answer.body.decode() == body


def test_recorded_conversations(tmp_path):
    node = ObjectNode(tmp_path)
    failures, count = [], 0
    for record in conversation():
        if record["id"] in NOT_OURS or record["to"].endswith("-repl"):
            continue
        count += 1
        answer = play(node, record)
        for peer in record.get("same_to", ()):
            if peer.startswith("object"):
                play(node, record, f"sdb{peer.removeprefix('object')}")
        try:
            check(record, answer)
        except AssertionError as error:
            failures.append(f"{record['id']}: {error}")
    assert count > 100
    assert not failures, "\n\n".join(failures)
