"""Users and access keys on several machines: every node's proxy has its own file, and a change made on one is told to
the others.

One line at a time: what another node's file has besides is not touched. Nobody is told later: a node that was down is
named, and the change is sent again by `objstore user push`, a removal by removing once more.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from objstore.admin.access_key_file import AccessKeyFile
from objstore.admin.machines import ask_others
from objstore.admin.user_file import NewUser, UserError, UserFile, locked
from objstore.cluster.calls import ACCESS_KEYS_MAX, ASK_S, AccessKeyLine, UserLine
from objstore.cluster.client import HolderClient
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.members import Member
from objstore.config.errors import ConfigError
from objstore.core.errors import BadRequest, DomainError
from objstore.middleware.tempauth_keys import KeyPair
from objstore.runtime.fs import Fs


def change_here(directory: ClusterDirectory, line: UserLine) -> None:
    """What another node says about a user, into this node's file. Raises BadRequest."""
    try:
        with locked(directory):
            if line.value is None:
                AccessKeyFile.open(directory, Fs()).revoke_all(f"{line.account}:{line.user}")
                UserFile.open(directory.proxy_conf, Fs()).discard(line.account, line.user)
                return
            key, *groups = line.value.split() or [""]
            UserFile.open(directory.proxy_conf, Fs()).put(NewUser(line.account, line.user, key, tuple(groups)))
    except UserError as error:
        raise BadRequest(str(error)) from None
    except ConfigError as error:
        raise BadRequest(str(error.problems[0])) from None


def put_keys_here(directory: ClusterDirectory, lines: Sequence[AccessKeyLine]) -> None:
    """What another node says about access keys, into this node's file. Raises BadRequest."""
    try:
        pairs = [KeyPair.parse(line.option, line.value) for line in lines]
        with locked(directory):
            file = AccessKeyFile.open(directory, Fs())
            for pair in pairs:
                file.put(pair)
    except (UserError, ValueError) as error:
        raise BadRequest(str(error)) from None
    except ConfigError as error:
        raise BadRequest(str(error.problems[0])) from None


def tell_other_nodes(directory: ClusterDirectory, account: str, name: str) -> list[str]:
    """Tell every other node how a user is in this node's file now. Returns sentences about nodes that have not heard of
    it, and what to do then; none when all have."""
    line = UserLine(account, name, UserFile.open(directory.proxy_conf, Fs()).line(account, name))
    action = "remove" if line.value is None else "push"
    again = f"objstore user {action} {directory.root} {account}:{name}"
    return _tell_all(directory, lambda client, node: client.change_user(node, line), again)


def tell_keys(directory: ClusterDirectory, pairs: Sequence[KeyPair]) -> list[str]:
    """The same for access keys of one user."""
    if not pairs:
        return []
    lines = [AccessKeyLine(pair.option, pair.value) for pair in pairs]

    def tell(client: HolderClient, node: Member) -> None:
        for start in range(0, len(lines), ACCESS_KEYS_MAX):
            client.put_access_keys(node, lines[start : start + ACCESS_KEYS_MAX])

    return _tell_all(directory, tell, f"objstore user push {directory.root} {pairs[0].identity}")


def _tell_all(directory: ClusterDirectory, tell: Callable[[HolderClient, Member], None], again: str) -> list[str]:
    """again: the command that tells once more."""
    try:
        problems = ask_others(directory, tell, 2 * ASK_S).problems
    except DomainError as error:
        return [f"the change was made on this node only: {error}"]
    deaf = [f"{name} did not receive the change: {problem}" for name, problem in problems.items()]
    return [*deaf, f"when the node is back, run: {again}"] if deaf else []
