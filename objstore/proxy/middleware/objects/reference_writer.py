"""The check of the client that stores a symlink or a manifest, which must give no access beyond that client's own.

A reference is followed with its reader's permissions, and its writer may be able to choose that reader, for example by
asking the owner for a presigned URL. The check refuses the write, or adds limits to it (core/reference_limits.py).

The writer must be allowed to read everything that the reference leads to now, including what is behind further
references. What is behind them can change, so the limits name the widest prefixes around those objects that the writer
may read. The search for these objects only decides how much the limits permit: an object that it misses is refused to
readers.

Clients such as `swift` delete the segments of a large object with requests of their own, which no limit confines. The
writer of a manifest must therefore be allowed to overwrite or delete its segments.

An owner of the target's account gets no limits, unless identity or session policies confine that owner. Every
writer of a symlink or a dynamic manifest is stored as its author (reference_authors.py).
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from urllib.parse import quote

from objstore.core.errors import DomainError
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath, quoted, wsgi_of
from objstore.core.prefixes import shared_prefix
from objstore.core.reference_limits import (
    AUTHORS,
    DELETES,
    DYNAMIC_AUTHORS,
    DYNAMIC_READS,
    EVERYTHING,
    LIMITED_WRITER,
    READS,
    TRAIL,
    Scope,
    combined,
    limit_of,
    permits,
)
from objstore.core.replicas import SITE_PEER
from objstore.core.segment_names import bucket_of
from objstore.core.uploads import is_upload_path
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, InfoService, WSGIApp
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.listing_rows import LISTING_BYTES_MAX, is_json_listing
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.adapter.errors import unavailable
from objstore.proxy.adapter.request import as_call, is_enabled, null_version_deletion
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.check import caller_has_policies, denial, is_owner, side_effect_denial
from objstore.proxy.authz.operation import KeyCoverage
from objstore.proxy.authz.request_parser import VERSION_PARAMETER, operation_of, requested_version
from objstore.proxy.middleware.objects.dlo import requested_prefix
from objstore.proxy.middleware.objects.reference_authors import author_record
from objstore.proxy.middleware.objects.segment_placement import first_misplaced, mark_bucket, placement_refusal
from objstore.proxy.middleware.objects.segments.source import account_of
from objstore.proxy.middleware.objects.slo.headers import is_manifest
from objstore.proxy.middleware.objects.slo.manifest import BrokenManifest, SloManifest
from objstore.proxy.middleware.objects.slo.settings import DEPTH_MAX, STORED_BYTES_MAX
from objstore.proxy.middleware.objects.symlink import requested_target
from objstore.proxy.object_layer.service import ObjectService
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.concurrency.time_slice import TimeSlice

SOURCE = "SLO"
LIMITS_BYTES_MAX = 4096
"""Limits are a header value, and servers accept 8 KiB."""
_HEADER_BYTES_MAX = 2 * LIMITS_BYTES_MAX - 512
_REFERENCES_MAX = 1000
"""The number of nested manifests, and of symlinks among dynamic segments, that the search reads."""
_FOLDERS_MAX = 8
_CONCURRENCY = 8
_REFUSAL_BYTES_MAX = 65536
_SEGMENT_CONTAINERS = ("_segments", "+segments")


class ReferenceRefused(DomainError):
    def __init__(self, response: Response) -> None:
        super().__init__(response.status)
        self.response = response


class ReferenceWriter:
    """The client of a PUT or POST that stores a reference. `app` is the pipeline below the slo filter."""

    def __init__(self, app: WSGIApp, environ: Environ, path: ClientPath) -> None:
        self._app = app
        self._environ = environ
        self._path = path
        self._account = path.account or ""
        self._is_synced = bool(environ.get(keys.SYNCED))
        self._reached: list[Scope] = []
        self._nested: list[Scope] = []
        self._searched: set[Scope] = set()
        self._denials: dict[tuple[str, Scope], Response | None] = {}
        self._is_owner: dict[str, bool] = {}
        self._turns = TimeSlice()
        self._expiring: set[Scope] = set()
        self._misplaced: Scope | None = None

    def authorize(self) -> None:
        """Authorizes the write itself, so that a stranger can neither cause subrequests nor learn from them. Raises
        ReferenceRefused."""
        infos: InfoService = self._environ[keys.INFO]
        request = Request(self._environ)
        info = infos.container(self._environ, self._account, self._path.container or "")
        denied = denial(request, None if self._path.obj is None else info.write_acl)
        if denied is not None:
            raise ReferenceRefused(denied)
        self._note_owner(self._account, request)

    def check_headers(self) -> None:
        """Checks the symlink and the dynamic manifest in the request's headers, and the version that it restores.

        A malformed header is left to its own filter, which refuses it. Raises ReferenceRefused.
        """
        link, prefix = requested_target(self._environ, self._path), requested_prefix(self._environ, self._path)
        version = requested_version(self._environ) if self._environ["REQUEST_METHOD"] == "PUT" else ""
        if link is None and prefix is None and not version:
            return
        try:
            self.authorize()
        except ReferenceRefused as refused:
            # The object layer authorizes a restore with the version's attributes, which a policy may demand.
            if link is not None or prefix is not None or refused.response.status != HTTPStatus.FORBIDDEN:
                raise
        if version and not self._is_owner.get(self._account):
            self._check_restored(version)
        if link is not None:
            self._check_link(*link)
            self._check_guarded([link[0]])
            self._store_author(AUTHORS, link[0])
        if prefix is not None:
            self._check_dynamic(prefix)
            self._check_guarded([prefix])
            self._check_placement([prefix])
            self._store_author(DYNAMIC_AUTHORS, prefix)

    def check_segments(self, names: Sequence[str], manifests: Sequence[str]) -> None:
        """Checks a static manifest, after head() has succeeded for each /container/object. Raises ReferenceRefused.

        manifests: The names among them that are manifests themselves.
        """
        segments, is_trusted = [Scope.of_segment(self._account, name) for name in names], self._is_owner[self._account]
        if not is_trusted:
            for segment in segments if self._is_synced else ():
                self.require(segment)  # head() has used the system's permissions.
            self._limit_reads(READS, segments)
            self._require_writable([*segments, *self._nested])
        if not is_trusted or self._is_synced:
            deletable = [each for each in (*segments, *self._reached) if not each.is_prefix]
            self._store(DELETES, limit_of(self._widened("DELETE", deletable)))
        for name in manifests:
            self._search_manifest(Scope.of_segment(self._account, name), 1)
        self._check_guarded(segments)
        self._check_placement([*segments, *self._reached])

    def write(self) -> SubResponse:
        """Sends the checked request on.

        A bucket that gets its first protection announces that and then searches its manifests. The request reads the
        settings again after its write, so that one of the two notices the other.
        """
        response = call(self._app, self._environ)
        if not response.is_success or self._placement_refusal() is None:
            return response
        response.discard()
        why = "The bucket may be getting a trash or snapshots, which could not keep this manifest. It may be stored."
        return call(unavailable(why), self._environ)

    def head(self, scope: Scope, version: str = "") -> SubResponse:
        """Sends a HEAD as the writer, and notes the further objects that a read would need."""
        response = self._send("HEAD", scope, version)
        response.discard()
        if "x-delete-at" in response.headers:
            self._expiring.add(scope)
        if response.is_success and is_manifest(response.header_list) and not self._is_owner.get(scope.account):
            self._search_manifest(scope, 1, version)
        return response

    # The kinds of references

    def _check_link(self, target: Scope, is_static: bool) -> None:
        # The symlink filter reads the target of a static link as the writer, and its ETag then fixes the object.
        is_readable = self._denial("GET", target) is None
        if not (is_static or self._is_synced):
            self.require(target)
        if not self._is_owner.get(target.account):
            _check_available(self.head(target))
            # The target may later be replaced by a large object, whose segments clients keep in these containers.
            usual = [Scope(target.account, target.container + each, "", is_prefix=True) for each in _SEGMENT_CONTAINERS]
            self._limit_reads(READS, [target, *usual], [] if is_readable or self._is_synced else [target])
            chain = (target, *self._reached)
            may_change = all(self._denial(method, each) is None for each in chain for method in ("POST", "DELETE"))
            self._store(DELETES, limit_of([target] if may_change else []))

    def _check_dynamic(self, segments: Scope) -> None:
        if not self._is_synced:
            self.require(segments)
        if not self._is_owner[self._account]:
            bounded_map(_CONCURRENCY, self.head, self._links_among(segments))
            self._limit_reads(DYNAMIC_READS, [segments])
            self._require_writable([segments])
        elif self._environ["REQUEST_METHOD"] == "POST":
            self._store(DYNAMIC_READS, EVERYTHING)  # This replaces the limits of an earlier manifest.

    def _check_restored(self, version: str) -> None:
        """Checks a version that becomes current again. If it is a reference, it keeps the limits of its own writer."""
        own = Scope(self._account, self._path.container or "", self._path.obj or "")
        _check_available(self.head(own, version))
        for segments in [scope for scope in self._reached if scope.is_prefix]:
            bounded_map(_CONCURRENCY, self.head, self._links_among(segments))
        for scope in self._reached:
            self.require(scope)

    # The rules of a bucket for its segments

    def _check_guarded(self, targets: Sequence[Scope]) -> None:
        """Applies the Denies of the objects and versions whose segments the reference would reach."""
        groups: dict[tuple[str, str], list[Scope]] = {}
        for scope in () if self._is_synced else dict.fromkeys([*targets, *self._reached]):
            if bucket_of(scope.container) is not None:
                groups.setdefault(scope[:2], []).append(scope)
        for scopes in groups.values():
            guard = as_call(partial(ObjectService.guard_reference, scopes=scopes))
            response = call(self._app, self._child("GET", scopes[0]) | guard)
            if not response.is_success:
                raise ReferenceRefused(Response(response.status, response.headers, response.read(_REFUSAL_BYTES_MAX)))
            response.discard()

    def _check_placement(self, segments: Sequence[Scope]) -> None:
        infos: InfoService = self._environ[keys.INFO]
        info = infos.container(self._environ, self._account, self._path.container or "")
        misplaced = first_misplaced(self._path, segments) or next(filter(self._expiring.__contains__, segments), None)
        if misplaced is not None and not (self._is_synced or self._environ.get(SITE_PEER) or self._repeats_manifest()):
            self._misplaced = misplaced
            others: BeforeCommit = self._environ.get(keys.BEFORE_COMMIT, lambda: None)
            self._environ[keys.BEFORE_COMMIT] = lambda: others() or self._placement_refusal()
        # A protection that has not seen the marks was announced before them, so the second check notices it.
        mark = partial(mark_bucket, self._app, self._environ, self._path, info, segments)
        if (refused := self._placement_refusal() or mark() or self._placement_refusal()) is not None:
            raise ReferenceRefused(refused)

    def _placement_refusal(self) -> Response | None:
        return None if self._misplaced is None else placement_refusal(self._environ, self._path, self._misplaced)

    def _repeats_manifest(self) -> bool:
        """Returns whether this is a POST with the stored X-Object-Manifest, which Swift's clients send to keep it."""
        if self._environ["REQUEST_METHOD"] != "POST":
            return False
        head = self._child(
            "HEAD", Scope(self._account, self._path.container or "", self._path.obj or ""), authorized=True
        )
        response = call(self._app, head | {"QUERY_STRING": "multipart-manifest=get&symlink=get"})
        response.discard()
        return response.headers.get("x-object-manifest") == self._environ.get("HTTP_X_OBJECT_MANIFEST")

    # The search for further objects

    def _send(self, method: str, scope: Scope, version: str) -> SubResponse:
        """A version is read with the system's permissions, because a writer may restore one without reading it."""
        child = self._child(method, scope, authorized=self._is_synced or bool(version))
        child["QUERY_STRING"] = f"{VERSION_PARAMETER}={quoted(version)}" if version else ""
        child[TRAIL] = self._reached
        return call(self._app, child)

    def _search_manifest(self, place: Scope, depth: int, version: str = "") -> None:
        if place in self._searched or len(self._searched) >= _REFERENCES_MAX or depth > DEPTH_MAX:
            return
        self._searched.add(place)
        response = self._send("GET", place, version)
        if response.status != HTTPStatus.OK or not is_manifest(response.header_list):
            response.close()
            _check_available(response)
            return
        account = account_of(response, self._path._replace(account=place.account))
        try:
            segments = SloManifest.load(response.read(STORED_BYTES_MAX)).segments
        except BrokenManifest:
            return
        for segment in segments:
            if segment.data is None and not is_upload_path(segment.name):
                self._reached.append(scope := Scope.of_segment(account, segment.name))
                self._nested.append(scope)
                if segment.is_manifest:
                    self._search_manifest(scope, depth + 1)

    def _links_among(self, segments: Scope) -> list[Scope]:
        """Returns the symlinks among the first objects with a prefix. Raises ReferenceRefused unless the writer may
        list them."""
        place = wsgi_of(f"/{self._path.version}/{segments.account}/{segments.container}")
        query = f"format=json&prefix={quote(segments.name)}&limit={_REFERENCES_MAX}"
        response = call(self._app, child_environ(self._environ, "GET", place, source=SOURCE, query=query))
        if not is_json_listing(response):
            response.discard()
            if response.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN) and not self._is_synced:
                why = f"A dynamic manifest needs permission to list {_shown(segments)}."
                raise ReferenceRefused(page(HTTPStatus.FORBIDDEN, why))
            _check_available(response)
            return []
        rows = json.loads(response.read(LISTING_BYTES_MAX))
        links = [row["name"] for row in rows if "symlink_path" in row and not row.get("version_symlink")]
        return [Scope(segments.account, segments.container, name) for name in links]

    # Limits

    def _limit_reads(self, header: str, targets: Sequence[Scope], fixed: Sequence[Scope] = ()) -> None:
        """Stores the limits for reading. Raises ReferenceRefused.

        fixed: Objects that are permitted although the writer's permission depends on their present tags or ACL.
        """
        reached = list(dict.fromkeys(self._reached))
        limit = limit_of([*fixed, *self._widened("GET", [*targets[:1], *reached, *targets])])
        for scope in () if self._is_synced else reached:
            if not permits(limit, scope):
                self.require(scope)
                raise ReferenceRefused(_too_many_places())
        self._store(header, limit)

    def _widened(self, method: str, scopes: Sequence[Scope]) -> list[Scope]:
        """Returns the widest permitted scopes around those that the writer has permission for, as many as fit."""
        names: dict[tuple[str, str], list[str]] = {}
        for scope in scopes:
            names.setdefault(scope[:2], []).append(scope.name)
        shared = {place: shared_prefix(each) for place, each in names.items()}
        found: list[Scope] = []
        limit = limit_of(found)
        for scope in scopes:
            self._turns.give()
            if permits(limit, scope) or self._denial(method, scope) is not None:
                continue
            wider = (each for each in _prefixes(scope, shared[scope[:2]]) if self._denial(method, each) is None)
            found.append(next(wider, scope))
            limit = limit_of(found)
            if len(limit) > LIMITS_BYTES_MAX:
                return found[:-1]
        return found

    def _store(self, header: str, limit: str) -> None:
        """Adds a limit to the request. A copy of a reference also keeps the limits of its source."""
        limits = combined(self._environ.get(environ_key(header)), limit)
        if len(limits) > _HEADER_BYTES_MAX:
            raise ReferenceRefused(_too_many_places())
        self._environ[environ_key(header)] = limits

    def _store_author(self, header: str, target: Scope) -> None:
        key = environ_key(header)
        try:
            authors = author_record(self._environ, target, self._environ.get(key, ""))
        except UserDirectoryUnavailable:
            raise ReferenceRefused(_unavailable()) from None
        if len(authors) > _HEADER_BYTES_MAX:
            why = "The groups, claims and headers of this request are too long to be stored with a reference."
            raise ReferenceRefused(page(HTTPStatus.BAD_REQUEST, why))
        if authors:
            self._environ[key] = authors

    # The writer's permissions

    def require(self, scope: Scope) -> None:
        """Raises ReferenceRefused unless the writer may read every object of a scope."""
        if self._denial("GET", scope) is not None:
            why = f"This request needs permission to read {_shown(scope)}, whatever its tags and its ACL."
            raise ReferenceRefused(page(HTTPStatus.FORBIDDEN, why))

    def _require_writable(self, segments: Sequence[Scope]) -> None:
        """Raises ReferenceRefused unless the writer may overwrite or delete each of a manifest's segments."""
        for scope in () if self._is_synced else segments:
            self._turns.give()
            if all(self._denial(method, scope) is not None for method in ("PUT", "DELETE")):
                why = (
                    f"A manifest needs permission to write or delete {_shown(scope)}, because clients delete segments "
                    "together with their manifest. Use a symlink to each object as the segment instead."
                )
                raise ReferenceRefused(page(HTTPStatus.FORBIDDEN, why))

    def _denial(self, method: str, scope: Scope) -> Response | None:
        """Authorizes a request with this method for every object of a scope. Raises ReferenceRefused if that fails."""
        if (method, scope) not in self._denials:
            self._denials[method, scope] = denied = self._evaluate(method, scope)
            if denied is not None and denied.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                raise ReferenceRefused(denied)
        return self._denials[method, scope]

    def _evaluate(self, method: str, scope: Scope) -> Response | None:
        child = self._child(method, scope)
        infos: InfoService = child[keys.INFO]
        info = infos.container(child, scope.account, scope.container)
        if info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return _unavailable()  # The container may have a policy that denies the request.
        if self._is_synced and scope.account == self._account:
            # The other cluster can write only to synced containers. Its users other than owners need not be allowed to.
            is_trusted = self._is_owner[self._account]
            is_allowed = (is_trusted or info.sync_key) if method == "GET" else (is_trusted and info.sync_key)
            return None if is_allowed else page(HTTPStatus.FORBIDDEN)
        extent = KeyCoverage.PREFIX if scope.is_prefix else KeyCoverage.KEY
        if self._is_owner.get(scope.account):
            extent = KeyCoverage.OBJECT  # A Deny that may never apply does not stop an owner, who could remove it.
        child[keys.OPERATION] = replace(operation_of(child), extent=extent)
        denied = denial(Request(child), info.read_acl if method == "GET" else info.write_acl, info)
        if denied is None:
            self._note_owner(scope.account, Request(child))
        if denied is None and method == "DELETE" and is_enabled(info):
            # With async=on, the expirer keeps no version of a segment that was stored before versioning was enabled.
            permanent = null_version_deletion(self._child(method, scope))
            permanent[keys.OPERATION] = replace(operation_of(permanent), extent=extent)
            return side_effect_denial(Request(permanent), info.write_acl)
        return denied

    def _note_owner(self, account: str, authorized: Request) -> None:
        if self._is_synced:
            is_trusted = account == self._account and environ_key(LIMITED_WRITER) not in self._environ
        else:
            is_trusted = is_owner(authorized) and not caller_has_policies(self._environ)
        self._is_owner[account] = is_trusted

    def _child(self, method: str, scope: Scope, *, authorized: bool = False) -> Environ:
        path = f"/{self._path.version}/{'/'.join(scope[:3])}{'*' if scope.is_prefix else ''}"
        child = child_environ(self._environ, method, wsgi_of(path), source=SOURCE, authorized=authorized)
        child.pop(keys.S3_REQUEST, None)
        return child


def _prefixes(scope: Scope, shared: str) -> Iterator[Scope]:
    """Yields prefixes that contain a scope, widest first. `shared` is one of them."""
    folders = scope.name.split("/", _FOLDERS_MAX)[:-1]
    names = {"", shared, *("/".join(folders[: count + 1]) + "/" for count in range(len(folders)))}
    return (scope._replace(name=name, is_prefix=True) for name in sorted(names))


def _shown(scope: Scope) -> str:
    name = quoted(f"{scope.container}/{scope.name}")
    return f"every object that starts with {name}" if scope.is_prefix else name


def _check_available(response: SubResponse) -> None:
    if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        raise ReferenceRefused(_unavailable())


def _unavailable() -> Response:
    return page(HTTPStatus.SERVICE_UNAVAILABLE, "The objects that this request refers to could not be checked.")


def _too_many_places() -> Response:
    why = "This request leads to too many objects for which you have separate permissions. Use a common prefix."
    return page(HTTPStatus.BAD_REQUEST, why)
