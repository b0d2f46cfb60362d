"""Helpers for the tests of `objstore import`."""

import base64
import hashlib
import http.client
import json
import sys
import threading
from collections.abc import Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote_plus

from tests.s3.client import Client, quoted
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore
from tests.support.quiet_daemons import quiet_daemons

KEY = "secret-of-the-test-0123456789"
OLD, NEW, READER = "old:user", "new:user", "new:reader"
VERSIONING = "<VersioningConfiguration><Status>{}</Status></VersioningConfiguration>"
LIFECYCLE = (
    b"<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter>"
    b"<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>"
)
RETENTION = "<Retention><Mode>{}</Mode><RetainUntilDate>{}-01-01T00:00:00Z</RetainUntilDate></Retention>"
HOLD = "<LegalHold><Status>{}</Status></LegalHold>"
_SHOWN = ("content-type", "content-encoding", "cache-control", "last-modified", "x-amz-server-side-encryption")


def import_cluster(directory, **options):
    """Returns a cluster with the accounts `old` and `new`."""
    cluster = Cluster(directory, **{"nodes": 1, "replicas": 1, **options})
    cluster.add_user(OLD, KEY, ".admin")
    cluster.add_user(NEW, KEY, ".admin")
    cluster.add_user(READER, KEY)
    quiet_daemons(cluster)
    return cluster


@dataclass
class Importer:
    """Runs the command from `source` into the account of `login`. `user` and `key` are for the source.

    events: The output of the last call.
    """

    cluster: Cluster
    source: str
    home: Path
    user: str = OLD
    key: str = KEY
    login: str = NEW
    events: Sequence[dict] = ()

    @property
    def environ(self):
        keys = {"ACCESS_KEY": self.user, "SECRET_KEY": self.key, "USER": self.user, "KEY": self.key}
        login = {"ST_AUTH": self.cluster.auth_url, "ST_USER": self.login, "ST_KEY": KEY, "HOME": str(self.home)}
        return login | {f"OBJSTORE_SOURCE_{name}": value for name, value in keys.items()}

    def command(self, *arguments):
        return [sys.executable, "-m", "objstore.cli.main", "import", self.source, *arguments]

    def text(self, *arguments):
        return objstore("import", self.source, *arguments, environ=self.environ)

    def __call__(self, *arguments, code=0):
        """Returns the totals that are not zero, except for the bytes, and the problems under "reasons"."""
        found, output, errors = self.text(*arguments, "--json")
        assert found == code, output + errors
        events = self.events = [json.loads(line) for line in output.splitlines()]
        totals = {name: value for name, value in events[-1].items() if value and name not in ("type", "copied_bytes")}
        reasons = [f"{each['key']}: {each['reason']}" for each in events if each["type"] == "problem"]
        return totals | ({"reasons": sorted(reasons)} if reasons else {})

    def rehearsed(self, *arguments, code=0):
        """Works like a call with --final, and asserts that a dry run before it reports the same."""
        predicted = self(*arguments, "--dry-run", "--recheck", code=code)
        shown = self.shown()
        result = self(*arguments, "--final", code=code)
        assert predicted == result | {"dry_run": True}, (predicted, result)
        assert shown == self.shown(), (shown, self.shown())
        return result

    def shown(self):
        """Returns the notices and the results for identities of the last call."""
        kept = [each for each in self.events if each["type"] in ("notice", "identity", "identities")]
        return sorted(json.dumps(each | {"finished": None}) for each in kept)

    @property
    def notices(self):
        return "\n".join(each["text"] for each in self.events if each["type"] == "notice")


def s3_client(address, user):
    return Client(address, Signer(user, KEY))


def ok(answer):
    assert 200 <= answer.status < 300, answer
    return answer


def put_setting(client, target, body, headers=()):
    body = body if isinstance(body, bytes) else body.encode()
    md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
    return ok(client.put(target, body, {"content-md5": md5, **dict(headers)}))


def put_parts(client, target, parts, headers=None):
    """parts: A list, or a dictionary by part number."""
    upload = quoted(ok(client.ask("POST", f"{target}?uploads", headers=headers)).xml.findtext("UploadId"))
    listed = ""
    for number, part in parts.items() if isinstance(parts, dict) else enumerate(parts, 1):
        stored = ok(client.put(f"{target}?partNumber={number}&uploadId={upload}", part)).headers
        listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{stored['etag']}</ETag>"
        if algorithm := (headers or {}).get("x-amz-checksum-algorithm"):
            listed += f"<Checksum{algorithm}>{stored[f'x-amz-checksum-{algorithm.lower()}']}</Checksum{algorithm}>"
        listed += "</Part>"
    body = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
    return ok(client.ask("POST", f"{target}?uploadId={upload}", body))


def history(client, bucket, *, has_ids=False):
    """Returns everything that a client can see of a bucket's versions, in the order of the listing."""
    page, found = ok(client.get(f"/{bucket}", versions="", encoding_type="url")), []
    assert page.xml.findtext("IsTruncated") == "false"
    for row in page.xml:
        if row.tag not in ("Version", "DeleteMarker"):
            continue
        key, version = unquote_plus(row.findtext("Key")), row.findtext("VersionId")
        seen = {"key": key, "latest": row.findtext("IsLatest"), "time": row.findtext("LastModified")[:19]}
        if row.tag == "Version":
            target = f"/{bucket}/{quoted(key)}?versionId={version}"
            got, tags = ok(client.get(target)), ok(client.get(f"{target}&tagging"))
            seen |= {name: value for name, value in got.headers.items() if name in _SHOWN or "-meta-" in name}
            seen |= {"etag": row.findtext("ETag"), "size": len(got.body), "body": hash(got.body)}
            seen["tags"] = dict(zip(tags.texts("TagSet/Tag/Key"), tags.texts("TagSet/Tag/Value"), strict=True))
        found.append(seen | ({"id": version} if has_ids else {}))
    return found


def lock_of(client, target):
    headers = ok(client.head(target)).headers
    mode, until, hold = (
        headers.get(f"x-amz-object-lock-{name}", "") for name in ("mode", "retain-until-date", "legal-hold")
    )
    return mode, until[:19], hold == "ON"


def without_times(rows):
    return [{name: value for name, value in row.items() if name not in ("time", "last-modified")} for row in rows]


@contextmanager
def faulty_source(address, damage, hidden=""):
    """Yields the URL of a proxy for the source, which passes the body of each GET through damage(target, body)."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            with closing(http.client.HTTPConnection(*address)) as connection:
                connection.request(self.command, self.path, headers=dict(self.headers))
                response = connection.getresponse()
                body = response.read()
            self.send_response_only(response.status)
            for header in response.getheaders():
                if header[0].lower() != hidden:
                    self.send_header(*header)
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(body and damage(self.path, body))

        do_HEAD = do_GET

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
