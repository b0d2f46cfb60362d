"""Container requests for versioning: enabling and disabling it, and the headers that report it."""

from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext, suppress

from objstore.core.bucket_replication.rules import own_replication
from objstore.core.entries import HAS_ENTRIES
from objstore.core.http.headers import environ_key, is_true, title
from objstore.core.info import ContainerInfo
from objstore.core.lifecycle.trash import TRASH_DAYS, TRASH_SYSMETA, TrashNotEmpty
from objstore.core.limits import Limits
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.object_lock import ACCOUNT_LOCKS, BUCKET_LOCK, LockRefused
from objstore.core.uploads import BUCKET_FLAG
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.internal_client import ListingFailed, rows_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, bad_request, page, plain, response_for_error
from objstore.http.wsgi.subrequest import call
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.protection_check import protecting
from objstore.proxy.adapter.quota_usage import hidden_bytes
from objstore.proxy.adapter.request import ObjectRequest, info_of, is_enabled
from objstore.proxy.adapter.subrequests import internal_environ
from objstore.proxy.authz.bucket_access import POLICY
from objstore.proxy.authz.check import caller_has_policies, denial, is_owner
from objstore.proxy.authz.object_lock import lock_refusal
from objstore.proxy.authz.snapshots import dependence_refusal
from objstore.proxy.middleware.objects.versioning.settings import VersionedWritesSettings
from objstore.proxy.middleware.objects.versioning.trash import STORED_HEADER, TRASH_KEY, convert_trash, trash_of
from objstore.proxy.object_layer.legacy import (
    HISTORY,
    STACK,
    container_named,
    location_of,
    locked_archive_refusal,
)
from objstore.proxy.object_layer.service import ObjectService
from objstore.runtime.clock import Clock, SystemClock

_ENABLED_KEY = "HTTP_X_VERSIONS_ENABLED"
_LOCK_KEY = environ_key(f"x-container-sysmeta-{BUCKET_LOCK}")
_SYS_ENABLED = "X-Container-Sysmeta-Versions-Enabled"
_SYS_LOCATION, _SYS_MODE = "X-Container-Sysmeta-Versions-Location", "X-Container-Sysmeta-Versions-Mode"
_SYS_ENTRIES = f"x-container-sysmeta-{HAS_ENTRIES}"
_SYS_UPLOADS = f"x-container-sysmeta-{BUCKET_FLAG}"
_LOCATION_KEYS = {"HTTP_X_VERSIONS_LOCATION": STACK, "HTTP_X_HISTORY_LOCATION": HISTORY}
_REMOVAL_KEYS = ("HTTP_X_REMOVE_VERSIONS_LOCATION", "HTTP_X_REMOVE_HISTORY_LOCATION")


def has_versioning_headers(environ: Environ) -> bool:
    """Returns whether a container PUT or POST has any versioning header."""
    return any(key in environ for key in (_ENABLED_KEY, _LOCK_KEY, TRASH_KEY, *_LOCATION_KEYS, *_REMOVAL_KEYS))


class ContainerVersions:
    def __init__(
        self,
        app: WSGIApp,
        settings: VersionedWritesSettings,
        limits: Limits,
        objects: ObjectService | None,
        clock: Clock | None,
    ) -> None:
        self._app = app
        self._settings = settings
        self._clock = clock or SystemClock()
        self._objects = objects or ObjectService(app, self._clock, limits.container_listing_limit)

    # Enabling and disabling

    def change(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo
    ) -> Iterable[bytes]:
        """Handles a PUT or POST that has versioning headers."""
        try:
            if _LOCK_KEY in environ:
                return self._lock(environ, start_response, path, info)
            self._convert_location(environ, path, info)
            requested = environ.pop(_ENABLED_KEY, None)
            if TRASH_KEY in environ or TRASH_SYSMETA in info.sysmeta:
                if (denied := denial(Request(environ))) is not None:
                    raise OperationRefused(denied)
                requested = convert_trash(environ, info, requested, self._clock.now().seconds)
            with self._checking_new_trash(environ, path) as problem:
                if problem:
                    raise LockRefused("InvalidBucketState", problem)
                if requested is None:
                    return self._app(environ, start_response)
                return self._switch(environ, start_response, path, info, is_on=is_true(requested))
        except OperationRefused as refused:
            return refused.response(environ, start_response)
        except LockRefused as error:
            return lock_refusal(error)(environ, start_response)

    def _checking_new_trash(self, environ: Environ, path: ClientPath) -> AbstractContextManager[str]:
        """Works like protecting() if the request turns on a trash."""
        trash = trash_of({TRASH_SYSMETA: environ.get(environ_key(STORED_HEADER), "")})
        if trash is None or not trash.is_on:
            return nullcontext("")
        return protecting(BoundStore(self._objects.store, environ), path)

    def _lock(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo
    ) -> Iterable[bytes]:
        """Stores the configuration of object lock, and creates the bucket for a PUT.

        The configuration is stored last, so no version gets a lock before its account is guarded.
        Raises OperationRefused or LockRefused.
        """
        is_new = environ["REQUEST_METHOD"] == "PUT"
        denied = denial(Request(environ))
        if denied is not None:
            raise OperationRefused(denied)
        if not self._settings.allow_object_versioning:
            raise LockRefused("NotImplemented", "Object lock needs allow_object_versioning = true in the proxy.")
        if not (is_new or is_enabled(info)):
            raise LockRefused("InvalidBucketState", "Object lock needs versioning. Enable versioning first.")
        if not info.has_object_lock:
            environ[keys.INFO].check_lock_support(None if is_new else info.policy_index)
        post = internal_environ(environ, "POST", environ["PATH_INFO"]) | {_LOCK_KEY: environ.pop(_LOCK_KEY)}
        if is_new:
            created = call(self._app, environ)
            if not created.is_success:
                start_response(created.status_line, created.header_list)
                return created.body
            created.discard()
            info = info_of(environ, path)
        self._mark_account(environ, path)
        _set_versioning(post, info)
        return self._app(post, start_response)

    def _mark_account(self, environ: Environ, path: ClientPath) -> None:
        """Records that the account's deletion must look for buckets with object lock. Raises OperationRefused."""
        if ACCOUNT_LOCKS not in environ[keys.INFO].account(environ, path.account).sysmeta:
            account, mark = wsgi_of(f"/{path.version}/{path.account}"), f"x-account-sysmeta-{ACCOUNT_LOCKS}"
            response = call(self._app, internal_environ(environ, "POST", account, **{mark: "true"}))
            response.discard()
            if not response.is_success:
                raise OperationRefused(_unavailable("Object lock could not be enabled."))

    def _convert_location(self, environ: Environ, path: ClientPath, info: ContainerInfo) -> None:
        """Converts X-Versions-Location and X-History-Location to system metadata. Raises OperationRefused."""
        given = {mode: environ.pop(key) for key, mode in _LOCATION_KEYS.items() if key in environ}
        is_removed = any([environ.pop(key, None) is not None for key in _REMOVAL_KEYS])
        if not given and not is_removed:
            return
        if len(given) > 1:
            why = "Only one of X-Versions-Location or X-History-Location may be specified"
            raise OperationRefused(bad_request(why))
        mode, location = next(iter(given.items()), ("", ""))
        if location:
            if not self._settings.allow_versioned_writes:
                raise OperationRefused(page(HTTPStatus.PRECONDITION_FAILED, "Versioned Writes is disabled"))
            if _ENABLED_KEY in environ or info.has_versions:
                why = "A container cannot have both X-Versions-Enabled and X-Versions-Location."
                raise OperationRefused(page(HTTPStatus.BAD_REQUEST, why))
            archive = container_named(location)
            if "/" in location or archive is None:
                raise OperationRefused(
                    page(HTTPStatus.PRECONDITION_FAILED, "Expected the name of a container, without '/'")
                )
            archive_info = info_of(environ, path._replace(container=archive))
            _check_archive(environ, info, archive_info)
            if (refused := locked_archive_refusal(archive_info)) is not None:
                raise OperationRefused(denial(Request(environ)) or refused)
        environ[_key(_SYS_LOCATION)] = location
        environ[_key(_SYS_MODE)] = mode if location else ""
        if info.versions:
            # Remove the form in which the oldest Swift releases stored it.
            environ["HTTP_X_REMOVE_VERSIONS_LOCATION"] = "true"

    def _switch(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo, *, is_on: bool
    ) -> Iterable[bytes]:
        if not self._settings.allow_object_versioning:
            raise OperationRefused(page(HTTPStatus.PRECONDITION_FAILED, "Object versioning is disabled"))
        if location_of(info) or environ.get(_key(_SYS_LOCATION)):
            why = "This container already archives versions in another container. Remove X-Versions-Location first."
            raise OperationRefused(page(HTTPStatus.BAD_REQUEST, why))
        denied = denial(Request(environ))
        if denied is not None:
            raise OperationRefused(denied)
        if info.has_object_lock and not is_on:
            raise LockRefused("InvalidBucketState", "Versioning cannot be suspended in a bucket with object lock.")
        if not is_on and (refused := dependence_refusal(info, "InvalidBucketState", "suspend versioning")):
            raise OperationRefused(refused)
        if is_enabled(info) and not is_on and own_replication(info.sysmeta).rules:
            raise LockRefused("InvalidBucketState", "Versioning cannot be suspended while the bucket is replicated.")
        if not (is_on or keys.S3_REQUEST in environ):
            environ[_key(_SYS_ENABLED)] = "False"
            return self._app(environ, start_response)
        if environ["REQUEST_METHOD"] == "PUT":
            return self._create_versioned(environ, start_response, path)
        if info.exists:
            # In S3, a bucket with suspended versioning also has entries, for its delete markers.
            _set_versioning(environ, info, is_on=is_on)
        return self._app(environ, start_response)

    def _create_versioned(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        """Creates the container, and then enables versioning."""
        response = call(self._app, environ)
        if response.is_success:
            info = info_of(environ, path)
            post = internal_environ(environ, "POST", environ["PATH_INFO"])
            _set_versioning(post, info)
            posted = call(self._app, post)
            posted.discard()
            if not posted.is_success:
                response.close()
                raise OperationRefused(_unavailable("The container was created, but versioning could not be enabled."))
        start_response(response.status_line, response.header_list)
        return response.body

    # Removal

    def delete(self, environ: Environ, start_response: StartResponse, info: ContainerInfo) -> Iterable[bytes]:
        """Deletes a container with versions, and explains a refusal that is due only to its versions."""
        denied = denial(Request(environ)) or dependence_refusal(info, "BucketNotEmpty", "delete it")
        if denied is not None:
            return denied(environ, start_response)
        response = call(self._app, environ)
        if response.status == HTTPStatus.CONFLICT:
            first = call(self._app, internal_environ(environ, "GET", environ["PATH_INFO"], "format=json&limit=1"))
            with suppress(ListingFailed):
                if not rows_of(first, environ["PATH_INFO"]):
                    response.discard()
                    return _not_empty(has_trash=TRASH_SYSMETA in info.sysmeta)(environ, start_response)
        start_response(response.status_line, response.header_list)
        return response.body

    # Reading

    def read(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo
    ) -> Iterable[bytes]:
        start = self._with_totals(environ, start_response, path)
        if environ["REQUEST_METHOD"] != "GET":
            return self._app(environ, start)
        request, is_of_versions = ObjectRequest.of(environ, path, info), "versions" in Request(environ).query
        response = self._objects.list_versions(request) if is_of_versions else self._objects.list_objects(request)
        start(response.status_line, response.header_list)
        return response.body

    def _with_totals(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> StartResponse:
        """Wraps start_response to show the versioning state and to add the parts of uploads to the bytes used."""

        def start(status: str, headers: list[tuple[str, str]], *exc_info: object) -> object:
            known = {name.lower(): value for name, value in headers}
            shown = []
            if status[:1] == "2":
                enabled = known.get(_SYS_ENABLED.lower())
                if enabled:
                    shown.append(("X-Versions-Enabled", enabled))
                trash = trash_of({TRASH_SYSMETA: known[STORED_HEADER]}) if STORED_HEADER in known else None
                if trash is not None and trash.is_on:
                    shown.append((title(TRASH_DAYS), str(trash.days)))
                location, mode = known.get(_SYS_LOCATION.lower()), known.get(_SYS_MODE.lower())
                if location:
                    shown.append(("X-History-Location" if mode == HISTORY else "X-Versions-Location", location))
                    headers = [pair for pair in headers if pair[0].lower() != "x-versions-location"]
                if _SYS_UPLOADS in known and keys.S3_REQUEST not in environ:  # S3 shows no bytes used.
                    extra = hidden_bytes(environ, path, fresh=environ["REQUEST_METHOD"] == "HEAD")
                    headers = [_with_bytes(name, value, extra) for name, value in headers] if extra else headers
            return start_response(status, [*headers, *shown], *exc_info)

        return start


def _set_versioning(post: Environ, info: ContainerInfo, *, is_on: bool = True) -> None:
    """Makes a POST enable or suspend versioning."""
    post[_key(_SYS_ENABLED)] = str(is_on)
    if not info.has_versions:
        post[_key(_SYS_ENTRIES)] = "true"
        post[keys.MAJORITIES] = True


def _check_archive(environ: Environ, *containers: ContainerInfo) -> None:
    """Raises OperationRefused if the container, its archive or the client has a policy, unless the client is an owner.

    The system copies objects to an archive regardless of any policy, so only an owner may connect such containers.
    """
    has_policy = any(each.sysmeta.get(POLICY) for each in containers)
    if has_policy or caller_has_policies(environ):
        denied = denial(Request(environ))
        if denied is None and not is_owner(Request(environ)):
            why = "One of the two containers has a bucket policy" if has_policy else "You have identity policies"
            denied = page(HTTPStatus.FORBIDDEN, f"{why}, so only an owner of the account may set this.")
        if denied is not None:
            raise OperationRefused(denied)


def _not_empty(*, has_trash: bool) -> Response:
    if has_trash:
        return response_for_error(HTTPStatus.CONFLICT, TrashNotEmpty())
    return page(HTTPStatus.CONFLICT, "The container still has object versions. List them with ?versions.")


def _key(name: str) -> str:
    return "HTTP_" + name.upper().replace("-", "_")


def _with_bytes(name: str, value: str, extra: int) -> tuple[str, str]:
    if name.lower() == "x-container-bytes-used" and value.isdigit():
        return name, str(int(value) + extra)
    return name, value


def _unavailable(why: str) -> Response:
    return plain(HTTPStatus.SERVICE_UNAVAILABLE, f"{why} Please try again.")
