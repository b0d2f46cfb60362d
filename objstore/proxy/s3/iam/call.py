"""The context of one IAM action. An action is a function that takes an IamCall and returns its result's fields.

An action authorizes itself, because the ARN of its resource has a path that only the directory knows. The endpoint
neither stores nor returns anything for an action that has not done so.
"""

import hashlib
import re
from bisect import bisect_right
from collections.abc import Callable, Collection, Mapping, Sized
from dataclasses import dataclass
from urllib.parse import quote

from objstore.core.errors import BadRequest
from objstore.http.s3_documents import Content
from objstore.proxy.authz.iam.directory import (
    GROUP,
    POLICY,
    PROVIDER,
    ROLE,
    USER,
    IamDirectory,
    IamEntry,
    IamIdentity,
    IamProvider,
    ManagedPolicy,
)
from objstore.proxy.authz.iam.service import IdentityService
from objstore.proxy.authz.policy.document import ROLE_MARK, AccessPolicy
from objstore.proxy.authz.policy.identity_policy import read_identity_policy
from objstore.proxy.s3.iam.caller import ActionValues, IamCaller
from objstore.proxy.s3.iam.openid import provider_name
from objstore.proxy.s3.iam.query import Fields, QueryParameters, QueryRefused, invalid, iso_time, members
from objstore.proxy.s3.protocol.storage_classes import with_policy

IamAction = Callable[["IamCall"], Fields | None]

IDENTITY_NAME = re.compile(r"[\w+=.@-]{1,64}", re.ASCII)
"""AWS also allows a comma, which separates the names in REMOTE_USER and in a container's ACL."""
LONG_NAME = re.compile(r"[\w+=,.@-]{1,128}", re.ASCII)
_PATH = re.compile(r"(?=.{1,512}$)/(?:[\w+=.@-]+/)*", re.ASCII)
_PATH_PREFIX = re.compile(r"/[!-~]{0,511}")
_DESCRIPTION = re.compile(r"[^\x00-\x08\x0b\x0c\x0e-\x1f]{0,1000}")
ENTRIES_MAX = {USER: 5000, GROUP: 300, ROLE: 1000, POLICY: 1500, PROVIDER: 100}
_PAGE, _PAGE_MAX = 100, 1000


@dataclass(slots=True)
class IamCall:
    """Every method raises QueryRefused.

    directory: The caller's directory. An action that writes gets a copy, which is stored when the action returns.
    issuers: The OpenID Connect issuers that the operator has configured.
    """

    action: str
    parameters: QueryParameters
    caller: IamCaller
    directory: IamDirectory
    identities: IdentityService
    issuers: Collection[str]
    now_s: int
    is_authorized: bool = False

    def authorize(self, resource: str, values: ActionValues | None = None, *, action: str = "") -> None:
        """Refuses the call unless the caller may perform it, or the given further action, on a resource."""
        name, caller = f"iam:{action or self.action}", self.caller
        request = caller.request(name, resource, values or {})
        if not caller.is_administrator and not caller.verdict(request):
            refused = f"{caller.arn} is not authorized to perform {name} on {resource[:256]}."
            raise QueryRefused("AccessDenied", f"{refused} {caller.refusal_cause(request)}")
        self.is_authorized = True

    # Existing entries

    def identity(self, kind: str, values: ActionValues | None = None, name: str = "") -> IamIdentity:
        """Authorizes the action on the user, group or role that the request names, and returns it."""
        name = name or self.name(kind)
        found = self.directory.identities(kind).get(name.lower())
        return self._authorized(kind, found, self.directory.arn(kind, name), values)

    def user_or_caller(self) -> IamIdentity:
        """Like identity(), for the actions in which UserName defaults to the caller."""
        own = self.caller.user.partition(":")[2]
        if self.parameters.get("UserName") is not None:
            return self.identity(USER)
        if own.startswith(ROLE_MARK):
            raise invalid("UserName is required when the caller is a role.")
        return self.identity(USER, name=own)

    def policy(self, values: ActionValues | None = None) -> ManagedPolicy:
        """Authorizes the action on the managed policy in PolicyArn, and returns it."""
        arn = self.arn_parameter("PolicyArn")
        return self._authorized(POLICY, self.directory.policy(arn), arn, values)

    def provider(self, values: ActionValues | None = None) -> IamProvider:
        arn = self.arn_parameter("OpenIDConnectProviderArn")
        found = self.directory.providers.get(arn.partition(f":{PROVIDER}/")[2].lower())
        is_same = found is not None and self.directory.arn_of(PROVIDER, found) == arn
        return self._authorized(PROVIDER, found if is_same else None, arn, values)

    def authorize_entry(self, kind: str, identity: IamIdentity) -> None:
        """Authorizes the action on an identity, with the condition values of its tags and its boundary."""
        self._authorized(kind, identity, "", None)

    def _authorized[EntryT: IamEntry](
        self, kind: str, entry: EntryT | None, arn: str, values: ActionValues | None
    ) -> EntryT:
        tags = {} if entry is None else entry.tags
        own = {
            f"{prefix}:resourcetag/{key.lower()}": (value,) for key, value in tags.items() for prefix in ("aws", "iam")
        }
        if isinstance(entry, IamIdentity):
            arn = self.directory.arn_of(kind, entry)
            own |= {"iam:permissionsboundary": (entry.boundary,)} if entry.boundary else {}
        self.authorize(arn, {**own, **(values or {})})
        if entry is None:
            raise missing(f"The {kind} {arn.rpartition('/')[2][:128]}")
        return entry

    # New entries

    def check_new(self, kind: str, table: Mapping[str, IamEntry], name: str) -> None:
        if name.lower() in table:
            raise QueryRefused("EntityAlreadyExists", f"The {kind} {table[name.lower()].name} already exists.")
        check_limit(table, ENTRIES_MAX[kind], f"entries of the kind {kind} in an account")

    # Parameters

    def name(self, kind: str, parameter: str = "", default: str | None = None) -> str:
        parameter = parameter or f"{kind.title()}Name"
        if kind in (USER, ROLE):
            rule = "have 1 to 64 letters, digits or the characters _+=.@-"
            return self.parameters.matching(parameter, IDENTITY_NAME, rule, default)
        rule = "have 1 to 128 letters, digits or the characters _+=,.@-"
        return self.parameters.matching(parameter, LONG_NAME, rule, default)

    def path(self, parameter: str = "Path", default: str = "/") -> str:
        rule = "begin and end with /, and have letters, digits or the characters _+=.@- between slashes"
        return self.parameters.matching(parameter, _PATH, rule, default)

    def path_prefix(self) -> str:
        return self.parameters.matching("PathPrefix", _PATH_PREFIX, "begin with /", "/")

    def description(self, default: str = "") -> str:
        return self.parameters.matching("Description", _DESCRIPTION, "be text of at most 1000 characters", default)

    def arn_parameter(self, name: str) -> str:
        """Returns an ARN. One without an account gets the caller's."""
        arn = self.parameters.required(name).strip()
        if not arn.startswith("arn:aws:iam::"):
            raise QueryRefused("InvalidInput", f"{name} must begin with arn:aws:iam::; it is {arn[:128]!r}.")
        return arn.replace("arn:aws:iam:::", f"arn:aws:iam::{self.directory.owner}:", 1)

    def document(self, name: str, read: Callable[..., AccessPolicy], characters_max: int, *further: object) -> str:
        """Returns a policy that `read` accepts. As on AWS, white space does not count towards the limit.

        further: The arguments of read() after the text, the owner and the providers.
        """
        text = self.parameters.required(name).removeprefix("\ufeff")
        if policy_size(text) > characters_max:
            raise QueryRefused("LimitExceeded", f"{name} has more than {characters_max} characters besides spaces.")
        try:
            read(text, self.directory.owner, {provider_name(each).lower() for each in self.issuers}, *further)
        except BadRequest as error:
            raise QueryRefused("MalformedPolicyDocument", error.reason) from None
        return text

    def identity_policy(self, characters_max: int) -> str:
        return self.document("PolicyDocument", read_identity_policy, characters_max, with_policy(self.caller.environ))

    def check_unchanged(self, stored: str) -> None:
        """Refuses to replace a document, or "" for none, unless it is the one that the caller has read.

        IfSha256 is this store's own, optional parameter. It is the digest of the document as responses carry it.
        """
        if self.parameters.get("IfSha256") not in (None, hashlib.sha256(encoded(stored).encode()).hexdigest()):
            raise QueryRefused("ConcurrentModification", "The policy has changed since it was read.")

    # Results

    def page[T](self, name: str, items: Mapping[str, T], render: Callable[[T], Content]) -> Fields:
        """Returns one page of a listing, in the order of the keys."""
        keys, rest = self.page_keys(items)
        return [(name, members(render(items[key]) for key in keys)), *rest]

    def page_keys(self, keys: Collection[str]) -> tuple[list[str], Fields]:
        """Returns the keys that Marker and MaxItems select, and the fields that lead to the next page."""
        size, ordered = self.parameters.number("MaxItems", 1, _PAGE_MAX, _PAGE), sorted(keys)
        start = bisect_right(ordered, self.parameters.get("Marker") or "")
        shown = ordered[start : start + size]
        if start + size < len(ordered):
            return shown, [("IsTruncated", True), ("Marker", shown[-1])]
        return shown, [("IsTruncated", False)]

    @property
    def is_listing(self) -> bool:
        """Whether the result has entries on which the action was not authorized, and whose tags it must not show."""
        return self.action.startswith("List") or self.action == "GetGroup"

    def described(self, kind: str, entry: IamIdentity) -> Fields:
        """Returns the fields that users, groups and roles have in common. As on AWS, a listing has fewer."""
        title = kind.title()
        entry_id = f"{self.directory.owner}:{entry.name}" if kind == USER else entry.id
        fields: Fields = [("Path", entry.path), (f"{title}Name", entry.name), (f"{title}Id", entry_id)]
        fields += [("Arn", self.directory.arn_of(kind, entry)), ("CreateDate", iso_time(entry.created_s))]
        if self.is_listing:
            return fields
        if entry.boundary:
            boundary = [("PermissionsBoundaryType", "Policy"), ("PermissionsBoundaryArn", self.shown(entry.boundary))]
            fields.append(("PermissionsBoundary", boundary))
        return fields + tag_fields(entry)

    def shown(self, policy_arn: str) -> str:
        """Returns a managed policy's ARN without the account, because Terraform accepts only numbers there."""
        return policy_arn.replace(f"arn:aws:iam::{self.directory.owner}:", "arn:aws:iam:::", 1)


def missing(what: str) -> QueryRefused:
    return QueryRefused("NoSuchEntity", f"{what} cannot be found.")


def check_limit(present: Sized, most: int, what: str) -> None:
    """Raises QueryRefused if there is no room for one more."""
    if len(present) >= most:
        raise QueryRefused("LimitExceeded", f"There can be at most {most} {what}.")


def policy_size(text: str) -> int:
    return sum(map(len, text.split()))


def encoded(document: str) -> str:
    """Returns a policy as responses carry it."""
    return quote(document, safe="")


def tag_fields(entry: IamEntry) -> Fields:
    tags = members([("Key", key), ("Value", value)] for key, value in entry.tags.items())
    return [("Tags", tags)] if tags else []
