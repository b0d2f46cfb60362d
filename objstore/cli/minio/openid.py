"""MINIO_IDENTITY_OPENID_*, which become a trusted issuer, roles in the owner's account, and the console's login.

With ROLE_POLICY, one role has those policies and trusts every user of the client. Otherwise each of MinIO's built-in
policies gets a role that trusts the users whose claim names that policy. The roles have a path of their own, in which
each start removes those that the variables no longer ask for.
"""

import json
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from objstore.admin.node.secret_files import OPENID_SECRET_FILE
from objstore.admin.users.iam_client import IamClient, IamRefused
from objstore.admin.users.owner import OWNER
from objstore.cli.cluster.options.declared import Declaration
from objstore.cli.cluster.options.initial_buckets import StartStep
from objstore.cli.minio.settings import checked
from objstore.cli.minio.variables import MinioVariables
from objstore.cli.terminal import USAGE, CommandError
from objstore.client.account import Account
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.s3.iam.openid import provider_name

_FAMILY = "MINIO_IDENTITY_OPENID"
_DISCOVERY = "/.well-known/openid-configuration"
_BUILT_IN = ("consoleAdmin", "readwrite", "readonly", "writeonly")
"""The console gives a user the first role that allows it, so the most privileged comes first."""
_ARN = f"arn:aws:iam::{OWNER.partition(':')[0]}"
_PATH = "/openid/"
_log = logging.getLogger("objstore.buckets")


def declare(variables: MinioVariables, declaration: Declaration, warn: Callable[[str], None]) -> None:
    """Adds the first enabled provider to a declaration. Raises CommandError."""
    suffixes = variables.suffixes(f"{_FAMILY}_CONFIG_URL")
    suffix = next((each for each in suffixes if variables.is_on(f"{_FAMILY}_ENABLE{each}", True)), None)
    if suffix is None:
        return
    keys = "CONFIG_URL CLIENT_ID CLIENT_SECRET SCOPES ROLE_POLICY CLAIM_NAME".split()
    names = {key: f"{_FAMILY}_{key}{suffix}" for key in keys}
    url, client_id, secret, scopes, policies, claim = map(variables.text, names.values())
    issuer = url.partition("?")[0].removesuffix(_DISCOVERY)
    if _DISCOVERY not in url or not client_id:
        why = f"expected a URL that ends in {_DISCOVERY}, and {names['CLIENT_ID']}"
        raise CommandError(f"{names['CONFIG_URL']}: {why}", code=USAGE)
    try:
        checked("s3api.openid_issuers", names["CONFIG_URL"], issuer)
    except CommandError:
        warn(f"warning: single sign-on is off, because {names['CONFIG_URL']} needs https unless it is on this machine")
        return
    # Without both variables, the claim `policy` would decide who is an administrator.
    declaration.needed[f"{names['ROLE_POLICY']} or {names['CLAIM_NAME']}"] = bool(policies or claim)
    if policies:
        roles = {"openid": policies.replace(",", " ").split()}
    else:
        roles = {f"openid-{name}": [name] for name in _BUILT_IN}
        warn(
            f"warning: the claim {claim or 'policy'} selects only one of the policies {', '.join(_BUILT_IN)}; for "
            "others, create roles as doc/operations/single-sign-on.md describes"
        )
    declaration.settings |= {
        "s3api.openid_issuers": issuer,
        "console.openid_client_id": checked("console.openid_client_id", names["CLIENT_ID"], client_id),
    }
    declaration.defaults["console.openid_roles"] = ", ".join(f"{_ARN}:role{_PATH}{name}" for name in roles)
    if scopes:
        own = " ".join(each for each in scopes.replace(",", " ").split() if each != "openid")
        declaration.settings["console.openid_scopes"] = checked("console.openid_scopes", names["SCOPES"], own)
    if secret:
        declaration.secrets[OPENID_SECRET_FILE] = secret
        declaration.settings["console.openid_client_secret_file"] = f"%(here)s/{OPENID_SECRET_FILE}"
    provider = _Provider(issuer, client_id, "" if policies else claim or "policy", roles)
    declaration.steps.append(StartStep("set up the roles for single sign-on", provider.set_up))


@dataclass(frozen=True, slots=True)
class _Provider:
    """claim: The claim that names a user's policies, or "" if every user may assume the roles.

    roles: The policies of each role.
    """

    issuer: str
    client_id: str
    claim: str
    roles: Mapping[str, Sequence[str]]

    @property
    def _arn(self) -> str:
        return f"{_ARN}:oidc-provider/{provider_name(self.issuer)}"

    def set_up(self, directory: ClusterDirectory, account: Account) -> None:
        """Raises ClientError. A step that conflicts with that of another node fails, and is then repeated."""
        iam = IamClient(account)
        if self._arn not in iam.names("ListOpenIDConnectProviders", "OpenIDConnectProviderList", "Arn"):
            iam.call("CreateOpenIDConnectProvider", {"Url": self.issuer})
        iam.call(
            "AddClientIDToOpenIDConnectProvider", {"OpenIDConnectProviderArn": self._arn, "ClientID": self.client_id}
        )
        existing = iam.names("ListRoles", "Roles", "RoleName", {"PathPrefix": _PATH})
        for name in set(existing) - self.roles.keys():
            _set_policies(iam, name, ())
            iam.call("DeleteRole", {"RoleName": name})
        for name, policies in self.roles.items():
            trust = self._trust(policies)
            if name in existing:
                iam.call("UpdateAssumeRolePolicy", {"RoleName": name, "PolicyDocument": trust})
            else:
                iam.call("CreateRole", {"RoleName": name, "Path": _PATH, "AssumeRolePolicyDocument": trust})
            _set_policies(iam, name, policies)

    def _trust(self, policies: Sequence[str]) -> str:
        provider = provider_name(self.issuer)
        condition: dict[str, object] = {"StringEquals": {f"{provider}:aud": self.client_id}}
        if self.claim:
            # The claim is a list, or a text with commas.
            patterns = [form.format(name) for name in policies for form in ("{}", "{},*", "*,{}", "*,{},*")]
            condition["ForAnyValue:StringLike"] = {f"{provider}:{self.claim}": patterns}
        statement = {
            "Effect": "Allow",
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Principal": {"Federated": self._arn},
        }
        return json.dumps({"Version": "2012-10-17", "Statement": {**statement, "Condition": condition}})


def _set_policies(iam: IamClient, role: str, names: Sequence[str]) -> None:
    wanted = set()
    for name in names:
        try:
            wanted.add(iam.policy_arn(name))
        except IamRefused as error:
            if error.code != "NoSuchEntity":
                raise
            _log.warning("the role %s lacks the policy %r, which does not exist; create it, and restart", role, name)
    attached = set(iam.names("ListAttachedRolePolicies", "AttachedPolicies", "PolicyArn", {"RoleName": role}))
    for action, arns in (("DetachRolePolicy", attached - wanted), ("AttachRolePolicy", wanted - attached)):
        for arn in sorted(arns):
            iam.call(action, {"RoleName": role, "PolicyArn": arn})
