"""objstore user list: shows the users of the proxy's configuration and those of IAM.

Standard output has one line for each user, which begins with ACCOUNT:USER. The explanations go to standard error.
"""

import json
from collections.abc import Iterator, Sequence

from objstore.admin.remote.users import RemoteUsers
from objstore.admin.users.iam_users import IamUser
from objstore.admin.users.operations import LocalUsers
from objstore.admin.users.user_file import UserError
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import Terminal
from objstore.core.errors import DomainError
from objstore.proxy.authz.built_in_users import BUILT_IN_USERS
from objstore.proxy.middleware.auth.tempauth.users import User
from objstore.runtime.config.errors import ConfigError

_KEYS_SHOWN = 3


def show(users: LocalUsers | RemoteUsers, terminal: Terminal, *, as_json: bool) -> None:
    configured = users.all()
    try:
        of_iam = users.iam_users()
    except (UserError, DomainError, ConfigError) as error:
        of_iam = []
        terminal.report_problem(printable(f"warning: the users of IAM and mc admin are not listed: {error}"))
    if as_json:
        listed = [*map(_configured_to_json, configured), *({**each._asdict(), "source": "iam"} for each in of_iam)]
        terminal.say(json.dumps(listed, indent=2))
        return
    for user in configured:
        terminal.say(f"{user.identity}  {' '.join(user.groups)}".rstrip())
    for each in of_iam:
        terminal.say(printable(f"{each.account}:{each.user}  IAM: {'; '.join(_facts(each))}"))
    for line in _explanations(configured, of_iam):
        print(line, file=terminal.stderr, flush=True)


def _configured_to_json(user: User) -> dict[str, object]:
    purpose = BUILT_IN_USERS.get(user.identity)
    source = {"source": "built-in", "purpose": purpose} if purpose else {"source": "configuration"}
    return {"account": user.account, "user": user.name, "groups": list(user.groups), **source}


def _facts(user: IamUser) -> Iterator[str]:
    if user.is_disabled:
        yield "disabled"
    if user.minio_name != user.user:
        yield f"{user.minio_name} in mc admin"
    if user.stands_for:
        yield f"holds the service accounts of {user.stands_for}"
    else:
        yield f"policies {', '.join(user.policies)}" if user.policies else "no policy of its own"
    if user.groups:
        yield f"groups {', '.join(user.groups)}"
    keys, more = user.access_keys[:_KEYS_SHOWN], len(user.access_keys) - _KEYS_SHOWN
    yield f"access keys {', '.join(keys)}{f' and {more} more' if more > 0 else ''}" if keys else "no access key"


def _explanations(configured: Sequence[User], of_iam: Sequence[IamUser]) -> Iterator[str]:
    names = {user.identity for user in configured}
    if built_in := [name for name in BUILT_IN_USERS if name in names]:
        yield "\nThe cluster was created with these built-in users:"
        width = max(map(len, built_in))
        yield from (f"  {name:<{width}}  {BUILT_IN_USERS[name]}" for name in built_in)
    if of_iam:
        yield "\nChange the IAM users with objstore iam user, with mc admin user, or in the console."
