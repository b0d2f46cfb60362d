"""Parses a request into the Operation that is authorized (proxy/authz/operation.py).

An S3 request has been parsed by proxy/s3/actions.py, and its subrequests on the same bucket or object count as
that operation. Every other request is a request of the Swift API. doc/s3-access-reference.md lists its actions.

A filter that rewrites a request calls keep_operation() first. The rewritten request, and its copies on hidden names,
are then authorized as what the client sent. A request made by subrequest.child_environ is an operation of its own.
"""

from collections.abc import Iterator
from dataclasses import replace

from objstore.core.entries import entry_id, key_of, names_entry
from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import RESERVED, wsgi_of
from objstore.core.object_tags import stored_tags
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.undo import AT
from objstore.core.version_names import NULL
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, client_path_of
from objstore.http.wsgi.listing import selection_of
from objstore.http.wsgi.query import parameter
from objstore.http.wsgi.request import Request
from objstore.proxy.authz.operation import (
    PRECONDITIONS,
    GrantedBy,
    Operation,
    Permission,
    S3Request,
    Values,
    precondition_permissions,
    precondition_values,
    tag_values,
)
from objstore.proxy.authz.policy.condition_keys import COPY_SOURCE, REQUEST_TAG
from objstore.proxy.authz.s3_acl import grants_only_bucket_owner

VERSION_PARAMETER = "version-id"

_OBJECT_ACTIONS = {"GET": "s3:GetObject", "HEAD": "s3:GetObject", "DELETE": "s3:DeleteObject"}
_VERSION_ACTIONS = {"s3:GetObject": "s3:GetObjectVersion", "s3:DeleteObject": "s3:DeleteObjectVersion"}
_EXPIRY_KEYS = ("HTTP_X_DELETE_AT", "HTTP_X_DELETE_AFTER")
_LIST_KEYS = ("HTTP_X_CONTAINER_READ", "HTTP_X_CONTAINER_WRITE")
_ANY_LIMIT = 10**20

_ACL_OF_UPLOAD = Permission("s3:PutObjectAcl", GrantedBy.MAIN_GRANT)
_ACL_FOR_OWNER = Permission("s3:PutObjectAcl", GrantedBy.DEFAULT)
_METADATA = Permission("s3:PutBucketTagging")
_OTHER_SETTING = Permission("s3:PutBucketTagging", GrantedBy.ACCOUNT_RIGHTS)
_ACCESS_LIST = Permission("s3:PutBucketAcl", GrantedBy.ACCOUNT_RIGHTS)
_ARCHIVE = Permission("s3:PutBucketVersioning", GrantedBy.ACCOUNT_RIGHTS)
_SETTINGS = (
    # A read list opens every object, which no bucket ACL of S3 can do.
    ("CONTAINER_READ", _ACCESS_LIST),
    ("CONTAINER_WRITE", _ACCESS_LIST),
    ("VERSIONS_TRASH_", Permission("s3:PutLifecycleConfiguration", GrantedBy.ACCOUNT_RIGHTS)),
    ("VERSIONS_ENABLED", Permission("s3:PutBucketVersioning")),
    # These make the system write to, and delete from, another container.
    ("VERSIONS_", _ARCHIVE),
    ("HISTORY_", _ARCHIVE),
    ("CONTAINER_META_ACCESS_CONTROL_", Permission("s3:PutBucketCORS")),
    ("CONTAINER_META_WEB_", Permission("s3:PutBucketWebsite")),
    ("CONTAINER_META_QUOTA_", _OTHER_SETTING),
    ("CONTAINER_META_TEMP_URL_", _OTHER_SETTING),
    ("CONTAINER_META_", _METADATA),
    ("CONTAINER_", _OTHER_SETTING),
)
"""The permission for a container header, by the first prefix that follows X- or X-Remove- in its environ key."""


def operation_of(environ: Environ) -> Operation:
    """Returns the operation that a request on a container or an object performs."""
    account, bucket, key, _ = _names(environ)
    kept: Operation | None = environ.get(keys.OPERATION)
    if kept is not None and (kept.method, kept.account, kept.bucket, kept.key) == (
        environ["REQUEST_METHOD"], account, bucket, key,
    ):  # fmt: skip
        return kept
    return _parsed(environ)


def keep_operation(environ: Environ) -> None:
    """Parses the request as it is now, so that a later rewrite does not change what is authorized."""
    environ[keys.OPERATION] = _parsed(environ)


def keep_plain_read(environ: Environ) -> None:
    """Marks a request as a read of the current version of the object in its path, which is the target of a symlink.

    An S3 request for tags, an ACL or attributes shows those of the target, and needs the permission there too.
    """
    operation = _of_object(environ, "")
    s3: S3Request | None = environ.get(keys.S3_REQUEST)
    if s3 is not None and s3.action.startswith("s3:GetObject"):
        shown = Permission(s3.action.replace("ObjectVersion", "Object"))
        operation = replace(operation, permissions=tuple(dict.fromkeys((*operation.permissions, shown))))
    environ[keys.OPERATION] = operation


def requested_version(environ: Environ) -> str:
    """Returns the version-id of a request, or '' if it has none. Filters and authorization both read it here."""
    return parameter(environ, VERSION_PARAMETER) or ""


def named_version(environ: Environ) -> str:
    """Returns the id of the version that a request names in its path or its query, as listings show it, or ''."""
    return _names(environ)[3] or _canonical(requested_version(environ))


def sets_expiry(environ: Environ) -> bool:
    """Returns whether a PUT or POST schedules the deletion of its object."""
    return any(key in environ for key in _EXPIRY_KEYS)


def visible_container(container: str) -> str:
    """Returns the container whose rules apply to this one.

    A hidden container, whose name is NUL, a kind, NUL and a name, follows the container that it belongs to.
    """
    return container.rpartition(RESERVED)[2] if container.startswith(RESERVED) else container


def visible_path(environ: Environ) -> str:
    """Returns a request's path as a WSGI string. For a stored version, it is the path of the version's key."""
    path: str = environ["PATH_INFO"]
    if RESERVED not in path or (parsed := client_path_of(environ)) is None or parsed.container is None:
        return path
    account, bucket, key, _ = _names(environ)
    return wsgi_of(f"/{parsed.version}/{account}/{bucket}" + ("" if key is None else f"/{key}"))


def _parsed(environ: Environ) -> Operation:
    account, bucket, key, _ = _names(environ)
    s3: S3Request | None = environ.get(keys.S3_REQUEST)
    if s3 is not None and (s3.container, s3.obj) == (bucket, key) and not _reads_copy_source(environ, s3):
        permissions = (Permission(s3.action), *s3.further)
        if s3.further and grants_only_bucket_owner(s3.headers, account):
            # AWS's example policies for uploads from other accounts require such an ACL and allow only s3:PutObject.
            permissions = tuple(_ACL_FOR_OWNER if each == _ACL_OF_UPLOAD else each for each in permissions)
        operation = Operation(environ["REQUEST_METHOD"], account, bucket, key, permissions, s3.values, is_s3=True)
        # The tags of a multipart upload were authorized when the upload was created.
        is_upload = operation.method == "PUT" and key is not None and "uploadId" not in s3.query
        return _with_upload_effects(operation, environ) if is_upload else operation
    return _of_container(environ) if key is None else _of_object(environ, requested_version(environ))


def _reads_copy_source(environ: Environ, s3: S3Request) -> bool:
    """Returns whether this GET reads the source of a copy onto itself."""
    return environ["REQUEST_METHOD"] == "GET" and s3.action == "s3:PutObject"


# Objects


def _of_object(environ: Environ, version: str) -> Operation:
    account, bucket, key, stored_version = _names(environ)
    method = environ["REQUEST_METHOD"]
    action = _OBJECT_ACTIONS.get(method, "s3:PutObject")
    version = stored_version or version
    # A request that names a version is not certain to apply the preconditions in its headers.
    values = {**({} if version else precondition_values(environ)), **environ.get(PRECONDITIONS, {})}
    further = () if action == "s3:GetObject" else precondition_permissions(values)
    if action == "s3:PutObject":
        operation = Operation(method, account, bucket, key, (Permission(action), *further), values)
        return _with_upload_effects(operation, environ)
    if version:
        action, values["s3:versionid"] = _VERSION_ACTIONS[action], (_canonical(version),)
    if_tagged = (_for_tags(f"{action}Tagging", environ),) if keys.COPIES_TAGS in environ else ()
    return Operation(method, account, bucket, key, (Permission(action), *further), values, if_tagged)


def _with_upload_effects(operation: Operation, environ: Environ) -> Operation:
    """Adds the effects of a write besides storing the object.

    They are read from the headers that will be stored, because a copy takes tags and expiry from its source.
    """
    permissions = list(operation.permissions)
    values = {key: value for key, value in operation.values.items() if not key.startswith(REQUEST_TAG[:-1])}
    tags = stored_tags(lambda name: environ.get(environ_key(name)))
    if tags:
        permissions.append(_for_tags("s3:PutObjectTagging", environ))
        values |= tag_values(tags)
    if sets_expiry(environ):
        permissions.append(Permission("s3:DeleteObject"))
    if keys.COPY_SOURCE in environ:
        values[COPY_SOURCE] = (environ[keys.COPY_SOURCE],)
    return replace(operation, permissions=tuple(dict.fromkeys(permissions)), values=values)


def _for_tags(action: str, environ: Environ) -> Permission:
    """Returns the permission for the tags of an upload or of a copy's source. On MinIO they need no grant."""
    return Permission(action, GrantedBy.DEFAULT if keys.MINIO_GRANTS in environ else GrantedBy.MAIN_GRANT)


def _canonical(version: str) -> str:
    """Returns a version id as listings show it. The Swift API accepts other spellings of the same timestamp."""
    try:
        return Timestamp.parse(version).normal
    except InvalidTimestamp:
        return version


# Containers


def _of_container(environ: Environ) -> Operation:
    account, bucket, _, _ = _names(environ)
    method = environ["REQUEST_METHOD"]
    if method in ("PUT", "POST"):
        creation = [Permission("s3:CreateBucket")] if method == "PUT" else []
        permissions = tuple(dict.fromkeys([*creation, *_setting_permissions(environ)])) or (_METADATA,)
        lists = tuple(environ[key] for key in _LIST_KEYS if environ.get(key))
        return Operation(method, account, bucket, None, permissions, access_lists=lists)
    if method == "GET":
        is_of_versions = any(parameter(environ, name) is not None for name in ("versions", AT, OF_VERSIONS))
        action = "s3:ListBucketVersions" if is_of_versions else "s3:ListBucket"
        return Operation(method, account, bucket, None, (Permission(action),), _listing_values(Request(environ)))
    action = "s3:ListBucket" if method == "HEAD" else "s3:DeleteBucket"
    return Operation(method, account, bucket, None, (Permission(action),))


def _setting_permissions(environ: Environ) -> Iterator[Permission]:
    for key in environ:
        if key.startswith("HTTP_X_"):
            name = key.removeprefix("HTTP_X_").removeprefix("REMOVE_")
            permission = next((permission for prefix, permission in _SETTINGS if name.startswith(prefix)), None)
            if permission is not None:
                yield permission


def _listing_values(request: Request) -> Values:
    """Returns the values of the selection that the container server will list, read with that server's own parser."""
    try:
        selection = selection_of(request, _ANY_LIMIT)
    except BadRequest:
        return {}  # The listing is refused after authorization.
    prefix, delimiter = selection.scope
    values = {}
    if selection.path is not None or "prefix" in request.query:
        values["s3:prefix"] = (prefix,)
    if delimiter:
        values["s3:delimiter"] = (delimiter,)
    if selection.limit != _ANY_LIMIT:
        values["s3:max-keys"] = (str(selection.limit),)
    return values


# Names


def _names(environ: Environ) -> tuple[str, str, str | None, str]:
    """Returns (account, bucket, key, version id). Only the name of a stored version has a version id."""
    path = client_path_of(environ)
    assert path is not None and path.account is not None and path.container is not None
    bucket = visible_container(path.container)
    if path.obj is not None and names_entry(path.obj):
        return path.account, bucket, key_of(path.obj), entry_id(path.obj) or NULL
    if bucket == path.container or path.obj is None or not path.obj.startswith(RESERVED):
        return path.account, bucket, path.obj, ""
    key, _, inverted = path.obj[1:].rpartition(RESERVED)
    try:
        return path.account, bucket, key, Timestamp.parse(inverted).inverted().normal
    except InvalidTimestamp:
        return path.account, bucket, key, ""
