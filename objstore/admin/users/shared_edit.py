"""Makes an edit of a node's users or keys a change of the cluster's configuration (admin/configuration/)."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from objstore.admin.configuration.credentials import applicable_edits
from objstore.admin.configuration.replica import ConfigReplica, locked_replica, self_correcting, send_to_others
from objstore.admin.users.removals import retire_removed
from objstore.admin.users.user_file import TEMPAUTH, UserError, locked
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import DomainError
from objstore.proxy.middleware.auth.tempauth.users import PREFIXES
from objstore.proxy.server.register import RegisterUnavailable

_ATTEMPTS = 10
_USER_ENTRIES = tuple(f"{TEMPAUTH}.{prefix}" for prefix in PREFIXES)
_UNSTORED = (
    "the cluster's configuration cannot be stored now; this node adds the change when it can, unless another node "
    "has changed the same user or key by then"
)


@dataclass(frozen=True, slots=True)
class EditOutcome:
    """Messages about the other nodes that do not have a change yet.

    missed: One for each node that may serve clients without it.
    notes: One for each node that catches up before it serves again, and one if the register could not store it.
    """

    missed: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()

    def problems(self, retry_command: str) -> list[str]:
        """Returns the messages about missed nodes and the way to repeat the change, or [] if there are none."""
        return [*self.missed, f"when the node is back, run: {retry_command}"] if self.missed else []


class _Overtaken(Exception):
    """Another node has changed one of the lines since this node read it."""


def edit_everywhere(
    directory: ClusterDirectory,
    author: str,
    edit: Callable[[], object],
    names: Collection[str] = (),
    *,
    reads_all_users: bool = False,
) -> EditOutcome:
    """Calls edit() on current files, and returns when the result is in effect on every node that responds.

    edit: Changes this node's files. It is called again if another node has changed the same line meanwhile.
    names: Entries to store even if edit() leaves their lines unchanged.
    reads_all_users: edit() depends on the other users, so it is also called again if one of them has changed.
    Raises UserError, ConfigError, LockTimeout or OSError.
    """
    if not is_multi_node(directory):
        with locked(directory):
            retire_removed(directory)
            edit()
            retire_removed(directory)
        return EditOutcome()
    try:
        with locked_replica(directory) as replica:
            with locked(directory):
                retire_removed(directory)
            config, unstored = _store(replica, author, edit, names, reads_all_users=reads_all_users)
            with locked(directory):
                retire_removed(directory)
        replies, problems = send_to_others(directory, config, unstored=unstored)
        pending = set() if unstored else self_correcting(directory, config, problems)
    except DomainError as error:
        raise UserError(str(error)) from None
    replica.files.wait_for_proxy()
    for name, reply in replies.items():
        if applicable_edits(unstored, config, reply.config) != unstored:
            problems[name] = "it has a later change of the same user or key, which this node has missed"
    notes = [f"{name} applies the change before it serves clients again ({problems[name]})" for name in sorted(pending)]
    missed = (f"{name} did not receive the change: {text}" for name, text in problems.items() if name not in pending)
    return EditOutcome(tuple(missed), (*notes, *[_UNSTORED] * bool(unstored and problems)))


def _store(
    replica: ConfigReplica, author: str, edit: Callable[[], object], names: Collection[str], *, reads_all_users: bool
) -> tuple[ClusterConfig, dict[str, str | None]]:
    """Returns the node's configuration, and the edited values that it lacks because the register is unavailable."""
    directory = replica.files.directory
    for _ in range(_ATTEMPTS):
        try:
            base: ClusterConfig | None = replica.synchronize().config
        except RegisterUnavailable:
            base = None
        with locked(directory):
            before = replica.files.credentials().values
            edit()
            after = replica.files.credentials().values
        changed = {name: before.get(name) for name in {**before, **after} if before.get(name) != after.get(name)}
        values = {name: after.get(name) for name in (*changed, *names)}
        try:
            if base is not None:
                return replica.synchronize(author, _unless_overtaken(base, values, reads_all_users)).config, {}
        except RegisterUnavailable:
            pass
        except _Overtaken:
            replica.files.put_credentials(changed)
            continue
        replica.files.note_edited(changed)
        return read_record(directory).config, values
    raise UserError("other nodes keep changing the same user; repeat the command")


def _unless_overtaken(
    base: ClusterConfig, values: Mapping[str, str | None], reads_all_users: bool
) -> Callable[[ClusterConfig], Mapping[str, str | None]]:
    def changes(config: ClusterConfig) -> Mapping[str, str | None]:
        # An equal value may be that of this command's own write, whose outcome was in doubt.
        if any(
            config.entries.get(name) != base.entries.get(name) and config.value(name) != values[name] for name in values
        ):
            raise _Overtaken
        users = (name for name in config.entries if name.startswith(_USER_ENTRIES) and name not in values)
        if reads_all_users and any(config.value(name) != base.value(name) for name in users):
            raise _Overtaken
        return values

    return changes
