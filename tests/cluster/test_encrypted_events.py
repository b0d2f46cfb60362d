"""The events of encrypted objects leave no digest of the plaintext on the drives."""

import base64
import hashlib
import os

import pytest

from objstore.storage.db.location import Location
from objstore.storage.db.pending.journal import journal_of
from tests.cluster.test_events import PATIENCE_S, Site
from tests.cluster.test_watching import listening
from tests.support.cluster import until
from tests.support.events import Webhook
from tests.support.importing import VERSIONING, ok, put_setting

pytestmark = [pytest.mark.cluster, pytest.mark.long]
SSE = "x-amz-server-side-encryption"
CUSTOMER_KEY = {"algorithm": "AES256", "key": "A" * 43 + "=", "key-md5": "cLyPS3KoaSFGi/joRB3OUQ=="}
MODES = {
    "plain": {},
    "s3": {SSE: "AES256"},
    "kms": {SSE: "aws:kms"},
    "customer": {f"{SSE}-customer-{name}": value for name, value in CUSTOMER_KEY.items()},
}


def write_in_every_way(site, bucket, mode):
    """Returns the ETags of an upload, a copy and a multipart upload, by key."""
    s3, headers, path = site.s3, MODES[mode], f"/{bucket}/{mode}"
    bodies = {way: os.urandom(20) for way in ("put", "copy", "part")}
    stored = ok(s3.put(f"{path}-put", bodies["put"], headers))
    ok(s3.put("/sources/key", bodies["copy"], MODES["s3"]))
    ok(s3.put(f"{path}-copy", headers={"x-amz-copy-source": "sources/key", **headers}))
    upload = (
        f"{path}-parts?uploadId=" + ok(s3.ask("POST", f"{path}-parts?uploads", headers=headers)).texts("UploadId")[0]
    )
    keys = headers if mode == "customer" else {}
    etag = ok(s3.put(f"{upload}&partNumber=1", bodies["part"], keys)).headers["etag"]
    parts = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
    completed = ok(s3.ask("POST", upload, parts.encode(), keys))
    if version := stored.headers.get("x-amz-version-id"):
        token = {"x-auth-token": site.cluster.token("ann:user")}
        assert site.cluster.raw_request("PUT", f"/v1/AUTH_ann{path}-put?version-id={version}", b"", token)[0] == 201
    etags = {f"{mode}-{way}": hashlib.md5(bodies[way]).hexdigest() for way in ("put", "copy")}
    return etags | {f"{mode}-parts": completed.texts("ETag")[0].strip('"')}


def stored_queues(site):
    """Returns the queues' databases, and their rows that are not merged yet, which are stored in base64."""
    paths = [path for path in site.cluster.directory.root.rglob("containers/*/*/*/*") if path.is_file()]
    places = {Location(str(path.parents[4]), "containers", path.parents[2].name, path.parent.name) for path in paths}
    # The journals are read first, so that a row that is merged meanwhile is found in its database.
    records = [each for place in places for each in journal_of(place).read_unrepaired(place).split(b":")]
    contents = [
        *(base64.b64decode(each[1:-9] if each[:1] == b"\x1c" else each) for each in records),
        *(path.read_bytes() for path in paths if path.exists()),
    ]
    return b"".join(content for content in contents if b"application/x-event" in content)


@pytest.mark.parametrize("encrypt", ["requested", "all"])
def test_the_queue_has_no_etag_of_an_encrypted_object_and_targets_get_none_for_a_customers_key(tmp_path, encrypt):
    site = Site(tmp_path, nodes=1, replicas=1)
    site.cluster.configure("filter:encryption", "encrypt", encrypt)
    with Webhook() as hook, site.cluster:
        hook.status = 503
        ok(site.s3.put("/sources"))
        etags = {}
        for bucket in ("unversioned", "versioned"):
            site.connect(bucket, hook.url)
            if bucket == "versioned":
                put_setting(site.s3, f"/{bucket}?versioning", VERSIONING.format("Enabled"))
            for mode in MODES:
                etags |= {(bucket, key): etag for key, etag in write_in_every_way(site, bucket, mode).items()}
        until(lambda: sum(row["backlog"] for row in site.listed().values()) == 28, "all are stored", PATIENCE_S)
        queues = stored_queues(site)
        assert {name for name, etag in etags.items() if etag.encode() in queues} == {
            name for name in etags if name[1].startswith("plain") and encrypt == "requested"
        }
        hook.status = 200
        until(lambda: len(hook.records) >= 28, "all events arrive", PATIENCE_S)
    for record in hook.records:
        name = record["s3"]["bucket"]["name"], record["s3"]["object"]["key"]
        assert record["s3"]["object"].get("eTag") == (None if name[1].startswith("customer") else etags[name]), name


def test_reads_and_listeners_leave_no_etag_of_an_encrypted_object_either(tmp_path):
    site = Site(tmp_path, nodes=1, replicas=1)
    with Webhook() as hook, site.cluster:
        hook.status = 503
        site.connect("box", hook.url)
        assert site.rules("set", "box", "--target", "box", "--id", "all", "--event", "accessed")[0] == 0
        with listening(site.cluster, site.s3.signer, "/box?events=s3:ObjectCreated:*") as (keys, _):
            for mode, headers in MODES.items():
                ok(site.s3.put(f"/box/{mode}", mode.encode(), headers))
                ok(site.s3.get(f"/box/{mode}", headers if mode == "customer" else {}))
            until(lambda: keys == list(MODES) and site.listed()["box"]["backlog"] == 4, "all are stored", PATIENCE_S)
        queues = stored_queues(site)
        etags = {mode: hashlib.md5(mode.encode()).hexdigest() for mode in MODES}
        assert [mode for mode, etag in etags.items() if etag.encode() in queues] == ["plain"]
        hook.status = 200
        until(lambda: len(hook.records) >= 4, "all events arrive", PATIENCE_S)
    shown = {each["s3"]["object"]["key"]: each["s3"]["object"].get("eTag") for each in hook.records}
    assert shown == etags | {"customer": None}
