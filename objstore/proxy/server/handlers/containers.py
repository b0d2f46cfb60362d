"""GET, HEAD, PUT, POST and DELETE of containers. See doc/formats/servers.md."""

from functools import partial

from objstore.core.constraints import check_metadata, check_name
from objstore.core.errors import BadRequest, Damaged
from objstore.core.http.headers import environ_key, title
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED, ClientPath, quoted, text_of, wsgi_of
from objstore.core.policy import Policy
from objstore.core.segment_names import MARKS_SEGMENTS
from objstore.core.unchanged import CHANGED, IF_ACLS, digest_of
from objstore.core.uploads import bucket_of
from objstore.core.usage import CREATOR_SYSMETA
from objstore.core.wire import account_info, container_change
from objstore.core.wire.container_info import (
    ENTRY_COUNT,
    SHARD_GENERATION,
    is_sharded,
    last_modified,
    usage,
    was_deleted,
)
from objstore.core.wire.incomplete import NEEDS_NO_ROWS
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import AUTHORIZE_OVERRIDE, REMOTE_USER, RESELLER, S3_REQUEST, Environ
from objstore.http.wsgi.errors import damaged
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page, plain, retry_needed
from objstore.proxy.adapter.kept_keys import OF_BUCKET
from objstore.proxy.authz import swift_acl
from objstore.proxy.authz.bucket_access import ACL, OLD_ACL
from objstore.proxy.authz.check import denial, is_owner
from objstore.proxy.authz.exports import ExportedRead, export_denial
from objstore.proxy.authz.iam.principal import represented_user
from objstore.proxy.authz.namesakes import counted_caller
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.consistency.database_timestamps import DatabaseTimestamp
from objstore.proxy.server.handlers import import_gaps, locked_deletions
from objstore.proxy.server.handlers.accounts import AccountHandlers
from objstore.proxy.server.handlers.grantees import bind_grantees, show_grantees
from objstore.proxy.server.handlers.link_keys import note_key_authors, show_personal_keys
from objstore.proxy.server.headers import hide_owner_headers, kept_headers
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.listings import listing
from objstore.proxy.server.responses import failure, write_response
from objstore.proxy.server.services import Services
from objstore.proxy.server.shards.deletion import deletion_refusal
from objstore.proxy.server.shards.listing import container_listing
from objstore.proxy.server.write.timestamps import timestamp_after, timestamp_of
from objstore.proxy.server.write.update_targets import Headers

_ACLS = (("x-container-read", False), ("x-container-write", True))
_LIST_KEYS = frozenset(environ_key(form) for name, _ in _ACLS for form in (name, f"x-remove-{name[2:]}"))


class ContainerHandlers:
    def __init__(
        self,
        services: Services,
        infos: InfoCache,
        accounts: AccountHandlers,
        writes: ContainerWrites,
        deletions: ContainerDeletions,
    ) -> None:
        self._services = services
        self._infos = infos
        self._accounts = accounts
        self._writes = writes
        self._deletions = deletions

    def read(self, request: Request, path: ClientPath) -> Response:
        """Handles GET and HEAD. The ACL is checked before a replica is queried."""
        account, container = _names(path)
        info = self._infos.container(request.environ, account, container)
        denied = denial(request, info.read_acl, info) or import_gaps.listing_refusal(request, info)
        if denied is not None:
            return denied
        if info.status == HTTPStatus.NOT_FOUND:
            return self._for_client(request, failure(HTTPStatus.NOT_FOUND))
        if info.lacks_rows and request.method == "HEAD" and S3_REQUEST in request.environ:
            return self._for_client(request, self._settings_only(request, account, container))
        response = container_listing(self._services, request, f"{account}/{container}", info)
        if self._services.settings.is_strong and is_success(response.status) and was_deleted(response.headers):
            # The container was deleted but still has rows, so its existence is not decided yet.
            info = self._infos.container(request.environ, account, container, fresh=True)
            if not info.exists:
                is_gone = info.status == HTTPStatus.NOT_FOUND
                return self._for_client(request, failure(info.status if is_gone else HTTPStatus.SERVICE_UNAVAILABLE))
            response = container_listing(self._services, request, f"{account}/{container}", info)
        return self._for_client(request, response)

    def _settings_only(self, request: Request, account: str, container: str) -> Response:
        """Responds to a HEAD without the counts. S3 needs none to find a bucket, or to read its settings."""
        response = listing(
            self._services, request, self._services.container_place(account, container), 0, [NEEDS_NO_ROWS]
        )
        for name in (*usage(0, 0), ENTRY_COUNT):
            response.headers.pop(name, None)
        return response

    def _for_client(self, request: Request, response: Response) -> Response:
        """Prepares a response for the client: adds the policy's name and hides what only the owner may see."""
        headers = response.headers
        headers.pop("x-put-timestamp", None)
        if (modified := last_modified(headers)) is not None:
            headers["last-modified"] = modified
        index = headers.get(POLICY_INDEX)
        policy = self._services.cluster.policies.by_index(index) if index is not None else None
        if policy is not None and response.status < HTTPStatus.BAD_REQUEST:
            headers["x-storage-policy"] = policy.name
        if request.environ.get(RESELLER):
            headers["x-container-sharding"] = str(is_sharded(headers))
        if not is_owner(request):
            hide_owner_headers(headers)
        show_grantees(request.environ, headers)
        show_personal_keys(request.environ, "container", headers)
        return response

    def put(self, request: Request, path: ClientPath) -> Response:
        account, container = _names(path)
        environ = request.environ
        limits = self._services.cluster.limits
        refused = self._headers_refusal(request) or _sync_refusal(request, account, container)
        if refused is not None:
            return refused
        self._replace_s3_acl(environ, account, container)
        headers = self._checked_headers(request)
        policy = self._requested_policy(request)
        try:
            check_name(container, "Container", limits.max_container_name_length)
        except BadRequest as error:
            return page(HTTPStatus.BAD_REQUEST, error.reason)
        refused = self._account_refusal(environ, account, container)
        if refused is not None:
            return refused
        if policy is not None and self._has_other_policy(environ, account, container, policy):
            return failure(HTTPStatus.CONFLICT)
        default = self._services.cluster.policies.default
        headers.append(container_change.policy(None if policy is None else policy.index, default.index))
        user = represented_user(environ) or counted_caller(environ.get(REMOTE_USER) or "")
        if not user or container.startswith(RESERVED):
            return self._put(request, account, container, headers)
        info = self._infos.container(environ, account, container)
        if info.status == HTTPStatus.NOT_FOUND:
            if info.was_deleted and self._deletions.has_late_objects(request, account, container):
                return retry_needed("Interrupted uploads to the deleted bucket are being removed. Try again later.")
            headers.append((title(CREATOR_SYSMETA), quoted(user)))  # The stored bytes count as this user's.
            headers.append((title(f"x-container-sysmeta-{MARKS_SEGMENTS}"), "true"))
        return self._put(request, account, container, headers, is_unused=info.is_unused)

    def _has_other_policy(self, environ: Environ, account: str, container: str, policy: Policy) -> bool:
        """Returns whether a strong read shows that the replicas will refuse a PUT with this policy.

        Such a PUT is not sent, because a replica or handoff that lacks the container would store its metadata.
        """
        if not self._services.settings.is_strong:
            return False
        info = self._infos.container_now(environ, account, container)
        return info.exists and not (info.was_deleted or info.is_moving) and info.policy_index != policy.index

    def _put(
        self, request: Request, account: str, container: str, headers: Headers, *, is_unused: bool = False
    ) -> Response:
        """is_unused: A read during this request has found no database, so any timestamp follows all changes."""
        date: DatabaseTimestamp | None
        if is_unused and request.header("x-timestamp") is None:
            date = DatabaseTimestamp(timestamp_after(self._services.clock), is_final=True)
        elif (date := self._writes.date(request, account, container)) is None:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        write = self._writes.send(request, "PUT", account, container, headers, date)
        if date.is_final and is_success(write.status):
            is_listed = partial(self._writes.is_listed, request, account, container, write)
            if not (is_listed() or (self._recreate_account(request, account) and is_listed())):
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        elif write.status == HTTPStatus.NOT_FOUND and self._recreate_account(request, account):
            write = self._writes.send(request, "PUT", account, container, headers, date)
        return write_response(write)

    def _recreate_account(self, request: Request, account: str) -> bool:
        """Creates the account again after a ring change, when most of its primaries have not received it yet.

        Replication later merges the real account into the empty one.
        """
        return self._services.settings.account_autocreate and self._accounts.create(request.environ, account)

    def post(self, request: Request, path: ClientPath) -> Response:
        account, container = _names(path)
        refused = self._headers_refusal(request) or _sync_refusal(request, account, container)
        if refused is not None:
            return refused
        self._replace_s3_acl(request.environ, account, container)
        headers = self._checked_headers(request)
        refused = self._missing_account(request.environ, account) or self._stale_refusal(request, account, container)
        if refused is not None:
            return refused
        if self._services.settings.is_strong:
            return self._post_strong(request, account, container, headers)
        return self._write(request, account, container, headers)

    def _stale_refusal(self, request: Request, account: str, container: str) -> Response | None:
        """Refuses a POST if an ACL is no longer the one that its client has read. Only an owner can read them."""
        expected = {name: digest for name, header in IF_ACLS.items() if (digest := request.header(header))}
        if not (expected and is_owner(request)):
            return None
        info = self._infos.container(request.environ, account, container, fresh=True)
        if not info.exists:
            return failure(info.status if info.status == HTTPStatus.NOT_FOUND else HTTPStatus.SERVICE_UNAVAILABLE)
        shown = {"x-container-read": info.read_acl or "", "x-container-write": info.write_acl or ""}
        show_grantees(request.environ, shown)
        if all(digest_of(shown.get(name, "").encode("latin-1")) == digest for name, digest in expected.items()):
            return None
        return plain(HTTPStatus.PRECONDITION_FAILED, CHANGED)

    def _post_strong(self, request: Request, account: str, container: str, headers: Headers) -> Response:
        """Handles a POST under strong consistency. Returns 404 only if no replica can have stored the POST.

        Metadata stored by a replica that missed the DELETE would reappear when the container is created again.
        """
        if self._infos.container(request.environ, account, container).status == HTTPStatus.NOT_FOUND:
            return failure(HTTPStatus.NOT_FOUND)
        date = self._writes.date(request, account, container)
        if date is None:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        if not container_change.keeps_timestamp(request.header):
            headers = [*headers, container_change.posted(date.stamp)]
        # Without this header, a replica that missed a DELETE would treat the POST as a later PUT.
        headers = [*headers, container_change.OF_METADATA]
        write = self._writes.send(request, "POST", account, container, headers, date)
        is_open = write.status == HTTPStatus.NOT_FOUND and (write.stored or write.replicas.unanswered)
        return failure(HTTPStatus.SERVICE_UNAVAILABLE) if is_open else write_response(write)

    def delete(self, request: Request, path: ClientPath) -> Response:
        account, container = _names(path)
        refused = self._missing_account(request.environ, account)
        refused = refused or locked_deletions.container_refusal(self._infos, request.environ, account, container)
        refused = refused or _unlisted_refusal(self._infos.container(request.environ, account, container))
        if refused is not None:
            return refused
        headers = [(title(name), value) for name, value in kept_headers(request.environ, "container")]
        if self._services.settings.is_strong and request.header("x-timestamp") is None:
            return self._deletions.delete(request, account, container, headers)
        info = self._infos.container(request.environ, account, container, fresh=True)
        status = deletion_refusal(self._services, request, f"{account}/{container}", info)
        if info.is_sharded and info.shard_generation:
            headers.append((title(SHARD_GENERATION), info.shard_generation))
        return self._write(request, account, container, headers) if status is None else failure(status)

    def _write(self, request: Request, account: str, container: str, headers: Headers) -> Response:
        """Writes a change when consistency is not strong, or when the client supplies the timestamp."""
        date = DatabaseTimestamp(timestamp_of(request, self._services.clock))
        return write_response(self._writes.send(request, request.method, account, container, headers, date))

    def _headers_refusal(self, request: Request) -> Response | None:
        """Normalizes the ACL headers. Returns an error response for an invalid ACL or a non-ASCII metadata name."""
        for name, _ in request.headers("x-container-meta-"):
            if not name.isascii():
                return page(HTTPStatus.BAD_REQUEST, "Metadata names are ASCII")
        for header, is_write in _ACLS:
            given = request.header(header)
            if given:
                try:
                    request.environ[environ_key(header)] = wsgi_of(
                        swift_acl.clean(text_of(given), for_writing=is_write)
                    )
                except BadRequest as error:
                    return page(HTTPStatus.BAD_REQUEST, error.reason)
        return bind_grantees(request.environ) or note_key_authors(request.environ, "container")

    def _replace_s3_acl(self, environ: Environ, account: str, container: str) -> None:
        """Removes an S3 ACL when the request sets a Swift ACL, because a container has only one.

        Requests from the S3 layer set both headers themselves.
        """
        if _LIST_KEYS.isdisjoint(environ):
            return
        sysmeta = self._infos.container(environ, account, container).sysmeta
        for name in (ACL, OLD_ACL):
            if name in sysmeta:
                environ.setdefault(environ_key(f"x-container-sysmeta-{name}"), "")

    def _checked_headers(self, request: Request) -> Headers:
        """Returns the headers that the container server is to store. Raises BadRequest."""
        check_metadata(request.headers(), "container", self._services.cluster.limits)
        return [(title(name), value) for name, value in kept_headers(request.environ, "container")]

    def _requested_policy(self, request: Request) -> Policy | None:
        name = request.header("x-storage-policy")
        if not name:
            return None
        policy = self._services.cluster.policies.by_name(name)
        if policy is None:
            raise BadRequest(f"Invalid X-Storage-Policy '{name}'")
        if policy.is_deprecated:
            raise BadRequest(f"Storage Policy '{policy.name}' is deprecated")
        return policy

    def _missing_account(self, environ: Environ, account: str) -> Response | None:
        """Returns 404 if the account does not exist, 503 if that is unknown, and None if it exists."""
        if account.startswith(self._services.cluster.limits.auto_create_account_prefix):
            return None
        info = self._infos.account(environ, account)
        if info.exists:
            return None
        is_known = info.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
        return failure(HTTPStatus.NOT_FOUND if is_known else HTTPStatus.SERVICE_UNAVAILABLE)

    def _account_refusal(self, environ: Environ, account: str, container: str) -> Response | None:
        """Returns an error response if the account cannot get this container. Creates the account if that is
        allowed."""
        settings = self._services.settings
        if account.startswith(self._services.cluster.limits.auto_create_account_prefix):
            return None
        info = self._infos.account(environ, account)
        if info.status == HTTPStatus.NOT_FOUND and settings.account_autocreate:
            if not self._accounts.create(environ, account):
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            info = self._infos.account(environ, account)
        if info.status == HTTPStatus.GONE:
            return page(HTTPStatus.GONE, "The account is deleted", account_info.DELETED)
        if info.status == HTTPStatus.NOT_FOUND:
            return failure(HTTPStatus.NOT_FOUND)
        if not info.exists:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        # The hidden container of multipart parts is not counted.
        most = 0 if bucket_of(container) else settings.max_containers_per_account
        if (
            most
            and (info.lacks_rows or info.container_count >= most)
            and account not in settings.max_containers_whitelist
        ):
            if not self._infos.container(environ, account, container).exists:
                if info.lacks_rows:
                    return damaged(Damaged("The account's listing"))
                return plain(HTTPStatus.FORBIDDEN, f"Reached container limit of {most}")
        return None


def _sync_refusal(request: Request, account: str, container: str) -> Response | None:
    """Refuses a target of container sync unless the client may read every object, all of which the daemon sends."""
    if not request.header("x-container-sync-to") or request.environ.get(AUTHORIZE_OVERRIDE):
        return None
    denied = export_denial(request.environ, ExportedRead.of_all(account, container, "", has_versions=False))
    if denied is None or denied.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return denied
    return page(HTTPStatus.FORBIDDEN, "X-Container-Sync-To needs permission to read every object and its tags.")


def _names(path: ClientPath) -> tuple[str, str]:
    assert path.account is not None and path.container is not None
    return path.account, path.container


def _unlisted_refusal(info: ContainerInfo) -> Response | None:
    """Refuses the deletion of a bucket that may have keys without a row in its listing."""
    return retry_needed(OF_BUCKET) if info.has_kept_keys else import_gaps.deletion_refusal(info)
