"""Parsing and rendering of ACLs. A request specifies an ACL by a canned name, by grant headers or by an XML body."""

import re
from collections.abc import Collection, Iterator
from xml.etree.ElementTree import Element

from objstore.core.http.headers import environ_key
from objstore.http.s3_documents import Content, text_in
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, InfoService
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.iam.grantees import to_shown, to_stored, translated_grants
from objstore.proxy.authz.policy.actions import FULL_CONTROL, READ, READ_ACP, WRITE, WRITE_ACP
from objstore.proxy.authz.s3_acl import GRANTS_MAX, GROUP_URIS, GROUPS, PERMISSIONS, Grant, Grants
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument

_GROUPS = {uri: group for group, uri in GROUP_URIS.items()}
_XSI = 'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type'
_CANNED = "HTTP_X_AMZ_ACL"
_GRANTS = {
    environ_key(f"x-amz-grant-{permission.lower().replace('_', '-')}"): permission
    for permission in (FULL_CONTROL, READ, WRITE, READ_ACP, WRITE_ACP)
}
_GRANTEE = re.compile(r'\s*(id|uri|emailAddress)\s*=\s*(?:"([^"]*)"|([^",\s]+))\s*')
_ACCOUNT_BYTES_MAX = 256
STORED_CHARACTERS_MAX = 8000
"""The maximum length of a stored ACL, which must fit into one header value."""


def has_headers(call: S3Call) -> bool:
    return _CANNED in call.environ or not _GRANTS.keys().isdisjoint(call.environ)


def only_canned_name(call: S3Call) -> str:
    """Returns the request's canned ACL, or "" if it has none or also has grants."""
    return str(call.environ.get(_CANNED, "")) if _GRANTS.keys().isdisjoint(call.environ) else ""


def of_headers(
    call: S3Call, owner: str, bucket_owner: str, canned: Collection[str], current: Grants | None = None
) -> Grants | None:
    """Returns the ACL in the request's headers, or None if they specify none. Raises S3Error.

    canned: The names of the canned ACLs that are valid for this resource.
    current: The ACL that is being replaced.
    """
    name = call.environ.get(_CANNED)
    given = [(key, permission) for key, permission in _GRANTS.items() if key in call.environ]
    if name is not None:
        if given:
            raise S3Error("InvalidRequest", "x-amz-acl cannot be combined with x-amz-grant-* headers.")
        if name not in canned:
            raise S3Error("InvalidArgument", fields={"ArgumentName": "x-amz-acl", "ArgumentValue": name[:128]})
        return Grants.canned(name, owner, bucket_owner)
    if not given:
        return None
    grants = [Grant(permission, grantee) for key, permission in given for grantee in _grantees(call.environ[key])]
    wanted = _checked(Grants(owner, tuple(dict.fromkeys(grants))))
    check_grantees(call, wanted, current)
    return wanted


def check_grantees(call: S3Call, wanted: Grants, current: Grants | None) -> None:
    """Raises S3Error for a new grant to an unknown account: the access would go to any account that gets this name.

    An account is known if it has users or storage. Anonymous clients cannot learn which accounts exist."""
    if call.signed is None:
        return
    key = call.signed.key
    prefix = key.account.removesuffix(key.owner)
    for grantee in sorted(wanted.grantees - GROUPS - (current.grantees if current is not None else set())):
        name = grantee.partition(":")[0]
        if not (key.has_account(name) or _has_storage(call, prefix + name)):
            fields = {"ArgumentName": "CanonicalUser/ID", "ArgumentValue": grantee[:128]}
            raise S3Error("InvalidArgument", f"Invalid id: there is no account {name[:128]!r}.", fields)


def bound_grants(call: S3Call, grants: Grants) -> Grants:
    """Returns a requested ACL in its stored form, which names the present users. Raises S3Error."""
    try:
        return _checked(translated_grants(grants, to_stored(call.environ)))
    except UserDirectoryUnavailable:
        raise S3Error("ServiceUnavailable", "The grantees could not be looked up. Try again.") from None


def shown_grants(call: S3Call, grants: Grants) -> Grants:
    """Reverses bound_grants(), and leaves out the users who have been removed."""
    return translated_grants(grants, to_shown(call.environ))


def _has_storage(call: S3Call, account: str) -> bool:
    """Raises S3Error if the account servers do not respond."""
    if "/" in account or not account.isprintable() or len(account.encode()) > _ACCOUNT_BYTES_MAX:
        return False
    infos: InfoService = call.environ[INFO]
    info = infos.account(call.environ, account)
    if not info.exists and info.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
        raise S3Error("ServiceUnavailable")
    return info.exists


def _grantees(header: str) -> Iterator[str]:
    at = 0
    while at < len(header):
        found = _GRANTEE.match(header, at)
        if found is None or (found.end() < len(header) and header[found.end()] != ","):
            raise invalid_argument("Grantee", None, 'Write each grantee as id="…" or uri="…", separated by commas.')
        kind, value = found[1], found[2] or found[3] or ""
        yield _grantee(kind, value.encode("latin-1", "replace").decode("utf-8", "replace"))
        at = found.end() + 1


def _grantee(kind: str, value: str) -> str:
    """Returns the stored name of a grantee. The kind is id, uri or emailAddress. Raises S3Error."""
    if kind == "emailAddress":
        raise S3Error("UnresolvableGrantByEmailAddress", fields={"EmailAddress": value[:128]})
    if kind == "uri":
        if value not in _GROUPS:
            raise invalid_argument("Group/URI", value, "Invalid group uri")
        return _GROUPS[value]
    if not value or value in GROUPS:
        raise invalid_argument("CanonicalUser/ID", value, "Invalid id")
    return value


def of_document(body: bytes, owner: str) -> Grants:
    """Parses an AccessControlPolicy document. Raises S3Error.

    owner: The current owner of the bucket or object, which the document cannot change.
    """
    root = parsed(body, "AccessControlPolicy")
    stated = root.find("Owner")
    if stated is not None and text_in(stated, "ID") != owner:
        raise S3Error("AccessDenied", "An ACL cannot change the owner.")
    listed = root.find("AccessControlList")
    if listed is None:
        raise S3Error("MalformedACLError")
    return _checked(Grants(owner, tuple(dict.fromkeys(_grant(each) for each in listed.findall("Grant")))))


def _grant(content: Element) -> Grant:
    permission, grantee = text_in(content, "Permission"), content.find("Grantee")
    if permission not in PERMISSIONS or grantee is None:
        raise S3Error("MalformedACLError")
    for name, kind in (("ID", "id"), ("URI", "uri"), ("EmailAddress", "emailAddress")):
        value = text_in(grantee, name)
        if value is not None:
            return Grant(permission, _grantee(kind, value))
    raise S3Error("MalformedACLError")


def _checked(grants: Grants) -> Grants:
    if len(grants.grants) > GRANTS_MAX or len(grants.dump()) > STORED_CHARACTERS_MAX:
        raise S3Error("InvalidRequest", f"The ACL is too large. It can have at most {GRANTS_MAX} grants.")
    return grants


def render_acl(grants: Grants) -> Content:
    """Returns the content of an AccessControlPolicy. As in AWS, grants to groups come first."""
    ordered = sorted(grants.grants, key=lambda each: each.grantee not in GROUPS)
    listed: list[tuple[str, Content]] = [
        ("Grant", [_shown_grantee(each.grantee), ("Permission", each.permission)]) for each in ordered
    ]
    return [("Owner", [("ID", grants.owner), ("DisplayName", grants.owner)]), ("AccessControlList", listed)]


def _shown_grantee(name: str) -> tuple[str, Content]:
    if name in GROUPS:
        return f'Grantee {_XSI}="Group"', [("URI", GROUP_URIS[name])]
    return f'Grantee {_XSI}="CanonicalUser"', [("ID", name), ("DisplayName", name)]
