"""Buckets with object lock on an S3Site, and the clocks of in-process storage nodes."""

import itertools
import time
from datetime import UTC, datetime
from email.utils import formatdate

from tests.support.storage_nodes import StorageNodes

DAY_S = 86400
BYPASS = {"x-amz-bypass-governance-retention": "true"}
WITH_LOCK = {"x-amz-bucket-object-lock-enabled": "true"}
HELD = {"x-amz-object-lock-legal-hold": "ON"}
_numbers = itertools.count()


def in_days(days):
    return datetime.fromtimestamp(time.time() + days * DAY_S, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def retained(mode="COMPLIANCE", days=1):
    """Returns the headers of an upload with this retention."""
    return {"x-amz-object-lock-mode": mode, "x-amz-object-lock-retain-until-date": in_days(days)}


def retention(mode="COMPLIANCE", days=1, until=None):
    date = f"<RetainUntilDate>{until or in_days(days)}</RetainUntilDate>"
    return f"<Retention><Mode>{mode}</Mode>{date}</Retention>".encode()


def hold(status="ON"):
    return f"<LegalHold><Status>{status}</Status></LegalHold>".encode()


def lock_configuration(default=""):
    rule = f"<Rule><DefaultRetention>{default}</DefaultRetention></Rule>" if default else ""
    enabled = "<ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    return f"<ObjectLockConfiguration>{enabled}{rule}</ObjectLockConfiguration>".encode()


def versioning(status):
    return f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>".encode()


class LockedBucket:
    """A new bucket with object lock, or the existing bucket `name`. Its methods act on the key k by default."""

    def __init__(self, s3, name=None):
        self.s3, self.name = s3, name or f"locked-{next(_numbers)}"
        if name is None:
            assert s3("PUT", self.name, headers=WITH_LOCK).status == 200

    def configure(self, default=""):
        return self.s3("PUT", self.name, query={"object-lock": ""}, body=lock_configuration(default))

    def put(self, headers=(), body=b"kept", key="k"):
        """Stores a version and returns its id."""
        reply = self.s3("PUT", self.name, key, headers=headers, body=body)
        assert reply.status == 200, reply.body
        return reply.headers["x-amz-version-id"]

    def get(self, version=None, key="k"):
        return self.s3("GET", self.name, key, query={"versionId": version} if version else {})

    def delete(self, version, headers=(), key="k"):
        return self.s3("DELETE", self.name, key, query={"versionId": version}, headers=headers)

    def set(self, document, version=None, headers=(), key="k"):
        """Sends the result of retention() or hold()."""
        query = {"retention" if b"<Retention" in document else "legal-hold": ""}
        query |= {"versionId": version} if version else {}
        return self.s3("PUT", self.name, key, query=query, headers=headers, body=document)

    def versions(self):
        return self.s3("GET", self.name, query={"versions": ""}).texts("VersionId")


class NodesWithClocks(StorageNodes):
    """ahead_days: How far the Date of each node's responses is ahead, by node number."""

    def __init__(self, directory, **settings):
        super().__init__(directory, consistency="strong", **settings)
        self.ahead_days = {}

    def let_days_pass(self, days):
        self.ahead_days = dict.fromkeys(range(self.node_count), days)

    def _recorded(self, kind, node, app):
        def dated(environ, start_response):
            def start(status, headers, *rest):
                date = formatdate(time.time() + self.ahead_days.get(node, 0) * DAY_S, usegmt=True)
                return start_response(status, [*headers, ("Date", date)], *rest)

            return app(environ, start if environ["REQUEST_METHOD"] == "OPTIONS" else start_response)

        return super()._recorded(kind, node, dated)
