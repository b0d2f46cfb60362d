"""Buckets whose versions are links, as earlier releases have stored them, and their conversion by the upgrade."""

import json
from collections import defaultdict
from contextlib import closing
from itertools import count, pairwise
from typing import NamedTuple

from objstore.core.entries import HAS_LINKS, SHARES_BODIES
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath, quoted, text_of, wsgi_of
from objstore.core.object_lock import VERSIONS_LOCKED
from objstore.core.row_etag import joined
from objstore.core.snapshots import ABSENT, CATALOG_NAME, BucketSnapshot, KeyPins, SnapshotCatalog, plain_state
from objstore.core.timestamp import Timestamp, http_date
from objstore.core.version_names import (
    NULL,
    NULL_MARK,
    NULL_PARAMETER,
    NULL_WRITTEN,
    VERSION_LINK,
    WRITTEN_PARAMETER,
    follow_up_timestamp,
)
from objstore.core.wire import container_info
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.wsgi.environ import CONTENT_TYPE_PARAMETERS
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import Response
from objstore.migrate.upgrade.forms import version_of
from objstore.migrate.upgrade.versions import convert_versions, needs_conversion
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import DeleteMarker, EmptyRecord, ExactCopy
from objstore.proxy.adapter.copies import RestoredVersion
from objstore.proxy.adapter.kept_keys import hidden_of
from objstore.proxy.adapter.links import EMPTY_ETAG, SYS_BYTES, SYS_ETAG, SYS_TARGET, row_etags_of, store_link
from objstore.proxy.adapter.order import Exactly
from objstore.proxy.adapter.pins import OF_OBJECT, record_of
from objstore.proxy.adapter.request import RestoreTerms, as_call
from objstore.proxy.adapter.store import Applied, is_gone, written_time
from objstore.proxy.adapter.terms import WriteTerms
from tests.support.entries import VersionedBucket, shown_of
from tests.support.object_filters import FilteredClient
from tests.support.s3_uploads import Upload

TAGS = b"<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"
INTERNAL = {"x-backend-allow-reserved-names": "true"}
_LINK_FLAGS = (VERSION_LINK, "x-object-sysmeta-symloop-extend", "x-object-sysmeta-allow-reserved-names")


class Faults:
    """A filter below the object layer. It calls before(environ) for each write, which may return a status."""

    def __init__(self):
        self.end()

    def __call__(self, app):
        def filtered(environ, start_response):
            if environ["REQUEST_METHOD"] not in ("GET", "HEAD") and (status := self.before(environ)):
                start_response(status, [("Content-Length", "0")])
                return []
            return app(environ, start_response)

        return filtered

    def fail_from(self, number, *, only_once=False):
        """Without `only_once`, this is what the drives see of a process that is killed before that write."""
        numbers, self.has_failed = count(), False

        def before(environ):
            own = next(numbers)
            if own == number or (own > number and not only_once):
                self.has_failed = True
                return "503 Service Unavailable"

        self.before = before

    def end(self):
        self.before = lambda environ: None


def refusing_copies(nodes, key, after=0):
    """Returns a pipeline that stores only the first `after` entries of a key, as if its drives were full."""
    client, numbers = FilteredClient(nodes.proxy()), count()

    def fault(environ):
        is_copy = environ["REQUEST_METHOD"] == "PUT" and f"/{key}\0" in environ["PATH_INFO"]
        return 507 if is_copy and next(numbers) >= after else None

    client.faults.append(fault)
    return client


class LinkWriter:
    """Turns the objects of a bucket without versioning into versions and links. finish() then records the format.

    app: A pipeline with the filters versioned_writes and symlink, and with encryption if the objects need it.
    """

    def __init__(self, app, account, bucket):
        def admit(objects, request):
            self.store = BoundStore.of(objects.store, request)
            return request.respond(Response(204))

        InternalClient(app, "test").request("HEAD", f"/v1/{account}/{bucket}", facts=as_call(admit)).discard()
        self.bucket = ClientPath("v1", account, bucket)
        self._policy = {POLICY_INDEX: str(self.store.info(self.bucket).policy_index)}
        assert self.store.to_container("PUT", hidden_of(self.bucket), self._policy).is_success

    def path(self, key):
        return self.bucket._replace(obj=key)

    def add_version(self, key, headers=()):
        """Makes the object that a PUT has just stored the current version, and returns its id."""
        expiry = self.store.head(self.path(key)).headers.get("x-delete-at")
        at = self.keep(key, headers=headers)
        self.link(key, at, follow_up_timestamp(at), expiry)
        return at

    def keep(self, key, *, is_null=False, headers=()):
        """Copies an object to a version, whose id is the time of its last change. Returns that."""
        found = self.store.open(self.path(key))
        with closing(found.response):
            at, written, headers = Timestamp(found.changed.ticks), written_time(found.headers), dict(headers)
            marks = {NULL_PARAMETER: "true"} if is_null else {}
            if written != at:
                marks = {NULL_PARAMETER if is_null else WRITTEN_PARAMETER: written.normal}
                headers |= {NULL_WRITTEN: written.normal} if is_null else {}
            if marks:
                headers[ROW_ETAG] = joined(found.headers.get(ROW_ETAG) or found.headers["etag"].strip('"'), marks)
            headers |= {NULL_MARK: "true"} if is_null else {}
            self._add(key, at, ExactCopy(found.response, expires=False), headers)
        return at

    def add_marker(self, key, *, is_null=False):
        at = self.store.clock.now()
        null = {NULL_MARK: "true", ROW_ETAG: joined(EMPTY_ETAG, {NULL_PARAMETER: "true"})}
        self._add(key, at, DeleteMarker(), null if is_null else {})
        self.unlink(key, follow_up_timestamp(at))
        return at

    def restore(self, key, source):
        """Adds a version that shares the body of an earlier one."""
        at, found = self.store.clock.now(), self.store.open(version_of(self.path(key), source))
        shared = RestoredVersion(found.response, source, source, RestoreTerms(None, False, None, False))
        assert self.store.set_sysmeta(self.bucket, {SHARES_BODIES: "true"})
        with closing(found.response):
            self._add(key, at, shared, {})
        self.link(key, at, follow_up_timestamp(at))
        return at

    def link(self, key, at, stamp=None, expiry=None):
        name = version_of(self.path(key), at)
        found, link = self.store.head(name).headers, {}
        target = {SYS_TARGET: quoted(f"{name.container}/{name.obj}"), SYS_ETAG: found["etag"].strip('"')}
        written = ((NULL_PARAMETER, found[NULL_WRITTEN]),) if NULL_WRITTEN in found else ()
        store_link(link, target | {SYS_BYTES: found["content-length"]}, row_etags_of(found) + written)
        headers = {**dict.fromkeys(_LINK_FLAGS, "true"), **({"x-delete-at": expiry} if expiry else {})}
        content = _Link(link | {environ_key(each): value for each, value in headers.items()}, found["content-type"])
        assert isinstance(self.store.write(self.path(key), content, stamp and Exactly(stamp)), Applied)

    def unlink(self, key, stamp=None):
        assert is_gone(self.store.delete(self.path(key), stamp and Exactly(stamp)))

    def remove(self, key, at):
        assert is_gone(self.store.delete(version_of(self.path(key), at)))

    def allow_locks(self):
        assert self.store.set_sysmeta(hidden_of(self.bucket), {VERSIONS_LOCKED: "true"})

    def add_snapshots(self, catalog, pins):
        """Stores a catalog, and the KeyPins of each key."""
        name = record_of(self.bucket)._replace(obj=CATALOG_NAME)
        assert self.store.to_container("PUT", name, self._policy).is_success
        records = {record_of(self.path(key)): {"content-type": each.dump()} for key, each in pins.items()}
        records[name] = {OF_OBJECT + item: value for item, value in catalog.pieces().items()}
        for path, headers in records.items():
            assert isinstance(self.store.write(path, EmptyRecord(headers)), Applied)
        for container in (self.bucket, hidden_of(self.bucket)):
            assert self.store.set_sysmeta(container, catalog.pieces(), Timestamp(catalog.stamp_ticks))

    def finish(self, sysmeta=()):
        """`sysmeta` has further settings of the bucket."""
        sysmeta = {HAS_LINKS: quoted(hidden_of(self.bucket).container), "versions-enabled": "True", **dict(sysmeta)}
        assert self.store.set_sysmeta(self.bucket, sysmeta)

    def _add(self, key, at, content, headers):
        result = self.store.write(version_of(self.path(key), at), content, Exactly(at), WriteTerms(headers=headers))
        assert isinstance(result, Applied), result


class _Link(NamedTuple):
    entries: dict
    content_type: str

    def request(self, environ, name):
        content_type, separator, parameters = self.content_type.partition(";swift_")
        put = EmptyRecord({}).request(environ, name) | self.entries
        return put | {"CONTENT_TYPE": content_type, CONTENT_TYPE_PARAMETERS: separator + parameters}


class _Planted(NamedTuple):
    """A version, and the response to its GET, which is None for a delete marker. `id` is that of S3."""

    id: str
    at: Timestamp
    written: Timestamp
    seen: tuple | None = None
    etag: str | None = None
    size: str | None = None


class LinkedBucket(VersionedBucket):
    """Between with_links() and leave(), put() and delete() store links. Keys are WSGI strings.

    No server reads links, so the bucket remembers what it has stored. expected() is what observed() must return.
    """

    def __init__(self, s3, name=None, account="AUTH_a"):
        super().__init__(s3, name, account)
        self.links, self.is_suspended = None, False
        self._history, self._current, self._plain = defaultdict(list), {}, set()
        self._snapshots = {}

    def with_links(self):
        self.links = LinkWriter(self.s3.swift.app, self.account, self.name)
        for key, *_ in self.objects():
            self._note_plain(wsgi_of(key))
        return self

    def leave(self, sysmeta=()):
        """Leaves the bucket as the upgrade finds it."""
        if self.links is not None:
            if self._snapshots:
                self._store_snapshots()
            self.links.finish(sysmeta)
        self.links = None
        return self

    def put(self, key, body, headers=(), *, stored=()):
        """`stored` has further headers of the planted version."""
        if self.links is None:
            return super().put(key, body, headers)
        return self.plant(key, lambda: VersionedBucket.put(self, key, body, headers), stored=stored)

    def plant(self, key, write, *, stored=(), is_by_swift=False):
        """Makes the object that write() stores a version, or the null version while versioning is suspended."""
        self._keep_plain(key, is_by_swift)
        write()
        if self.is_suspended:
            self._remove_null(key)
            return self._note_plain(key)
        seen = self._seen(key)
        at = self.links.add_version(text_of(key), stored)
        return self._note(key, _Planted(at.normal, at, at, *seen))

    def delete(self, key, version=None):
        if self.links is None:
            return super().delete(key, version)
        if version is not None:  # The previous version becomes current.
            self._remove(key, self._named(key, version))
            return self.point_at(key, self._history[key][0].id)
        self._keep_plain(key)
        if self.is_suspended:
            self._remove_null(key)
        at = self.links.add_marker(text_of(key), is_null=self.is_suspended)
        return self._note(key, _Planted(NULL if self.is_suspended else at.normal, at, at))

    def point_at(self, key, version):
        self._current[key] = self._named(key, version)
        self.links.link(text_of(key), self._current[key].at)

    def hide(self, key):
        """Removes the link without a delete marker, as the Swift API can."""
        self.links.unlink(text_of(key))
        self._current[key] = None

    def restore(self, key, version):
        source = self._named(key, version)
        at = self.links.restore(text_of(key), source.at)
        return self._note(key, _with_id(source, at))

    def snapshot(self, name):
        self._snapshots[name] = self._states()

    def planted_ids(self):
        """Returns what swift_ids() would return before the upgrade."""
        return {
            (text_of(key), NULL if key in self._plain and each.id == NULL else each.at.normal): (
                each.seen[2] if each.seen else 404
            )
            for key, history in self._history.items()
            for each in history
        }

    def expected(self):
        versions, objects, shown = [], [], {}
        for key in sorted(self._history, key=text_of):
            name, history, current = text_of(key), self._history[key], self._current[key]
            for each in history:
                is_latest = "" if key.startswith("hidden") else str(each is history[0]).lower()
                versions.append((name, each.id, is_latest, each.etag, f"{each.written.isoformat[:19]}.000Z"))
                shown[name, each.id] = _response(each, 405)
            shown[name, None] = (404, {}, b"") if current is None else _response(current, 404)
            if current is not None and current.seen:
                objects.append((name, current.etag, current.size))
        return versions, objects, shown

    def _states(self):
        shown = {key: each for key, each in self._current.items() if each is not None and each.seen}
        return {
            key: plain_state(each.written.normal) if key in self._plain else each.at.normal
            for key, each in shown.items()
        }

    def _store_snapshots(self):
        """Snapshots of links have no seals. Each key that has changed since one has a pin for it."""
        now, last, pins = self.links.store.clock.now(), self._states(), {}
        snapshots = [
            BucketSnapshot(name, epoch, int(now.seconds), is_ready=True)
            for epoch, name in enumerate(self._snapshots, 1)
        ]
        for key in self._history:
            states = [each.get(key, ABSENT) for each in (*self._snapshots.values(), last)]
            changes = [(epoch, old) for epoch, (old, new) in enumerate(pairwise(states), 1) if old != new]
            if changes:
                pins[text_of(key)] = KeyPins(tuple(changes))
        self.links.add_snapshots(SnapshotCatalog(len(snapshots), now.ticks, tuple(snapshots)), pins)

    def _seen(self, key):
        """Returns the response to the GET of a plain object, its ETag and its size."""
        if (reply := self("GET", key)).status == 200:
            return shown_of(reply), reply.headers["etag"], str(len(reply.body))
        return shown_of(reply), *next(row[1:] for row in self.objects() if row[0] == text_of(key))  # It needs a key.

    def _note(self, key, version):
        self._history[key].insert(0, version)
        self._current[key] = version
        return version.id

    def _note_plain(self, key):
        found = self.links.store.head(self.links.path(text_of(key)))
        self._plain.add(key)
        return self._note(key, _Planted(NULL, None, written_time(found.headers), *self._seen(key)))

    def _keep_plain(self, key, is_by_swift=False):
        """An object that the Swift API replaces gets an id. For S3, it stays the null version."""
        if key in self._plain:
            self._plain.remove(key)
            at = self.links.keep(text_of(key), is_null=not is_by_swift)
            old = self._history[key].pop(0)._replace(at=at)
            self._note(key, _with_id(old, at) if is_by_swift else old)

    def _remove_null(self, key):
        for each in [each for each in self._history[key] if each.id == NULL]:
            self._remove(key, each)

    def _remove(self, key, version):
        self.links.remove(text_of(key), version.at)
        self._history[key].remove(version)

    def _named(self, key, version):
        return next(each for each in self._history[key] if each.id == version)

    def upgrade(self, through=None):
        """Returns the reason for each kept key, and adds to `progress`."""
        self.leave().progress = []
        app = (through or self.s3.swift).app
        kept = convert_versions(app, self.account, self.name, lambda *counts: self.progress.append(counts))
        return {each.key: each.reason for each in kept}

    def versions(self, query=""):
        """Only links made a version of a key without a current one the latest (doc/operations/upgrade.md)."""
        found = super().versions(query)
        return [(key, id_, "" if key.startswith("hidden") else latest, *rest) for key, id_, latest, *rest in found]

    def swift_ids(self):
        """Returns the content of each version by its key and its id in the Swift API."""
        rows = json.loads(self.swift("GET", query="versions&format=json").body)
        return self.read_by_swift((row["name"], row["version_id"]) for row in rows)

    def read_by_swift(self, ids):
        replies = {(key, id_): self.swift("GET", wsgi_of(key), f"version-id={id_}") for key, id_ in ids}
        return {name: reply.body if reply.status == 200 else reply.status for name, reply in replies.items()}

    def old_path(self, key, version_id):
        inverted = version_id.translate(str.maketrans("0123456789", "9876543210"))
        return f"{self.account}/\0versions\0{self.name}/\0{key}\0{inverted}"

    def old_names(self):
        """Returns the names in the hidden container, or None if that does not exist."""
        reply = self.s3.swift.request(
            "GET", f"/v1/{self.account}/\0versions\0{self.name}", INTERNAL, b"", "format=json"
        )
        return None if reply.status == 404 else [row["name"] for row in json.loads(reply.body)]

    def is_upgraded(self):
        rows = json.loads(self.swift("GET", query="format=json&of_versions=true", headers=INTERNAL).body)
        info = container_info.decode(204, self.swift("HEAD").headers)
        has_links = self.old_names() is not None or any("%00versions" in row.get("symlink_path", "") for row in rows)
        return info.has_versions and not (has_links or needs_conversion(info))


def _with_id(version, at):
    status, headers, body = version.seen
    seen = status, headers | {"last-modified": http_date(int(at.seconds))}, body
    return version._replace(id=at.normal, at=at, written=at, seen=seen)


def _response(version, marker_status):
    if version.seen is not None:
        status, headers, body = version.seen
        return status, headers | {"x-amz-version-id": version.id} if status == 200 else headers, body
    headers = {"x-amz-version-id": version.id, "x-amz-delete-marker": "true"}
    if marker_status == 405 and version.id != NULL:
        headers["last-modified"] = http_date(int(version.at.seconds))
    return marker_status, headers, b""


def with_few_versions(s3):
    bucket = LinkedBucket(s3)
    for key in ("a", "hidden-null", "null-marker"):
        bucket.put(key, b"from before")
    bucket.with_links()
    bucket.put("a", b"a1")
    bucket.put("b", b"b1")
    bucket.delete("b")
    for key in ("hidden", "hidden-null", "null-marker"):
        bucket.put(key, b"h1")
    bucket.is_suspended = True
    bucket.delete("null-marker")
    for key in ("hidden", "hidden-null"):
        bucket.hide(key)
    return bucket.leave()


def with_every_kind_of_version(s3):
    """The bucket can still be given further links."""
    bucket = LinkedBucket(s3)
    for key in ("plain", "replaced", "by-swift", "deleted", "promoted", "suspended", "d/null-marker"):
        bucket.put(key, key.encode(), {"x-amz-meta-age": "old"})
    for key in ("replaced", "by-swift", "promoted"):
        assert bucket("PUT", key, "tagging", body=TAGS).status == 200
    bucket.with_links()
    for key in map(wsgi_of, ("replaced", "suspended", "d/null-marker", "d/é&", "d/é&", "hidden")):
        bucket.put(key, b"version of " + key.encode("latin-1"), {"x-amz-meta-age": "new"})
    bucket.plant("by-swift", lambda: bucket.swift("PUT", "by-swift", body=b"new"), is_by_swift=True)
    bucket.delete("deleted")
    bucket.delete("promoted", bucket.put("promoted", b"removed again"))
    bucket.hide("hidden")
    first = bucket.put("restored", b"x" * 70_000, {"x-amz-tagging": "k=v"})
    bucket.put("restored", b"second")
    bucket.restore("restored", first)
    upload = Upload(s3, bucket.name, "parts")
    assert upload.put(1, b"part").status == 200
    bucket.plant("parts", upload.complete)
    bucket.is_suspended = True
    bucket.put("suspended", b"null again")
    bucket.delete("d/null-marker")
    bucket.is_suspended = False
    return bucket
