"""The tags of users, roles, managed policies and OpenID Connect providers. Keys are unique without regard to case."""

import re
from collections.abc import Mapping
from functools import partial

from objstore.proxy.authz.iam.directory import AWS_MANAGED, POLICY, PROVIDER, ROLE, USER, IamEntry
from objstore.proxy.s3.iam.call import IamAction, IamCall
from objstore.proxy.s3.iam.caller import ActionValues
from objstore.proxy.s3.iam.query import Fields, QueryRefused, invalid

_TAGS_MAX = 50
_KEY, _VALUE = re.compile(r"[\w .:/=+@-]{1,128}"), re.compile(r"[\w .:/=+@-]{0,256}")
_TITLES = {USER: "User", ROLE: "Role", POLICY: "Policy", PROVIDER: "OpenIDConnectProvider"}


def requested_tags(call: IamCall) -> dict[str, str]:
    """Returns the parameter Tags. Raises QueryRefused."""
    keys = call.parameters.each("Tags", ".Key")
    tags = {key: call.parameters.get(f"Tags.member.{number}.Value") or "" for number, key in enumerate(keys, 1)}
    for key, value in tags.items():
        if _KEY.fullmatch(key) is None or _VALUE.fullmatch(value) is None or key.lower().startswith("aws:"):
            raise invalid(
                f"The tag {key[:128]!r} is invalid. Keys have 1 to 128 and values up to 256 letters, digits, spaces or "
                "the characters _.:/=+@-, and no key begins with aws:."
            )
    if len({key.lower() for key in keys}) != len(keys):
        raise QueryRefused("InvalidInput", "A tag key is given more than once. Keys are compared without case.")
    return _within_limit(tags)


def authorize_creation(call: IamCall, kind: str, entry: IamEntry, values: ActionValues | None = None) -> None:
    """Authorizes the creation of an entry, and the setting of its tags. Raises QueryRefused."""
    arn, values = call.directory.arn_of(kind, entry), {**_values(entry.tags), **(values or {})}
    call.authorize(arn, values)
    if entry.tags:
        call.authorize(arn, values, action=f"Tag{_TITLES[kind]}")


def _values(tags: Mapping[str, str]) -> ActionValues:
    return {"aws:tagkeys": tuple(tags)} | {f"aws:requesttag/{key.lower()}": (value,) for key, value in tags.items()}


def _within_limit(tags: dict[str, str]) -> dict[str, str]:
    if len(tags) > _TAGS_MAX:
        raise QueryRefused("LimitExceeded", f"There can be at most {_TAGS_MAX} tags.")
    return tags


def _entry(call: IamCall, kind: str, values: ActionValues | None = None) -> IamEntry:
    if kind == POLICY:
        return call.policy(values)
    return call.provider(values) if kind == PROVIDER else call.identity(kind, values)


def _replace(entry: IamEntry, removed: list[str], added: Mapping[str, str]) -> None:
    if any(entry is each for each in AWS_MANAGED.values()):
        raise QueryRefused("AccessDenied", "An AWS-managed policy cannot be changed.")
    lower = {key.lower() for key in removed}
    entry.tags = _within_limit(
        {key: value for key, value in entry.tags.items() if key.lower() not in lower} | {**added}
    )


def _tag(kind: str, call: IamCall) -> None:
    tags = requested_tags(call)
    _replace(_entry(call, kind, _values(tags)), list(tags), tags)


def _untag(kind: str, call: IamCall) -> None:
    keys = call.parameters.each("TagKeys")
    _replace(_entry(call, kind, {"aws:tagkeys": keys}), keys, {})


def _list(kind: str, call: IamCall) -> Fields:
    tags = {key: [("Key", key), ("Value", value)] for key, value in _entry(call, kind).tags.items()}
    return call.page("Tags", tags, lambda fields: fields)


ACTIONS: Mapping[str, IamAction] = {
    name.format(title): partial(action, kind)
    for kind, title in _TITLES.items()
    for name, action in (("Tag{}", _tag), ("Untag{}", _untag), ("List{}Tags", _list))
}
