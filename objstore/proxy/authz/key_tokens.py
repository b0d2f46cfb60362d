"""The limits of a token that was issued for an S3 access key. The module is pure.

The Swift API offers more than S3 does: the administration of the cluster, the secrets that sign temporary URLs, and
settings such as quotas. An access key may have been given to an application, or may expire, so its token gets none of
these. The auth filter marks such a token with the group LIMITED.
"""

from objstore.core.names import ClientPath
from objstore.http.wsgi.environ import REMOTE_USER, Environ
from objstore.proxy.authz.iam.principal import IamPrincipal
from objstore.proxy.authz.namesakes import bound_groups
from objstore.proxy.authz.operation import GrantedBy
from objstore.proxy.authz.request_parser import operation_of

LIMITED = ".access_key"
REFUSAL = "An access key cannot change this setting. Log in as account:user with the user's key."
_SECRET_HEADERS = ("x-account-meta-temp-url-key", "x-container-meta-temp-url-key", "x-container-sync-key")
_WRITES = ("PUT", "POST", "DELETE")


def groups_of(principal: IamPrincipal) -> str:
    """Returns the REMOTE_USER of an IAM user or a role, whose requests always have these limits."""
    owner, name, *_, own_id = principal.names
    # With an empty reseller prefix, the group that has the account's name would own the account.
    plain = [name] if owner == principal.account else [owner, name]
    return ",".join([*plain, LIMITED, *(bound_groups(name, own_id) if principal.is_bound else [own_id])])


def is_limited(environ: Environ) -> bool:
    groups = environ.get(REMOTE_USER) or ""
    return LIMITED in groups and LIMITED in groups.split(",")


def is_beyond_s3(environ: Environ, path: ClientPath) -> bool:
    """Returns whether a request changes an account, or a setting of a container for which S3 has no request."""
    if path.obj is not None or environ["REQUEST_METHOD"] not in _WRITES:
        return False
    if path.container is None:
        return True
    operation = operation_of(environ)
    return not operation.is_s3 and any(
        each.granted_by is GrantedBy.ACCOUNT_RIGHTS and each.action != "s3:PutBucketAcl"
        for each in operation.permissions
    )


def without_secrets(headers: list[tuple[str, str]]) -> list[tuple[str, str]]:
    """Returns a response's headers without the keys that would outlast the access key."""
    return [(name, value) for name, value in headers if not name.lower().startswith(_SECRET_HEADERS)]
