"""The owner's access key and secret key, which `objstore up` and `objstore init` take from the environment."""

import shlex
from collections.abc import Callable, Mapping

from objstore.admin.journal import current_author
from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.owner import OWNER, add_owner, set_owner_key
from objstore.admin.users.user_file import UserError
from objstore.cli.environment import minio_variables, secret
from objstore.cli.terminal import CommandError
from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import LockTimeout
from objstore.proxy.middleware.auth.tempauth import root_keys
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair, chosen_id_problem, chosen_secret_problem
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs

VARIABLES = (
    ("OBJSTORE_ACCESS_KEY", "OBJSTORE_SECRET_KEY"),
    ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"),
    ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"),
)
"""The names of the access key and the secret key. The first pair of which one is set applies."""
MINIO_PAIR = " and ".join(VARIABLES[1])
BOTH_PAIRS = f"{' and '.join(VARIABLES[0])} (or {MINIO_PAIR})"
WELL_KNOWN_KEY = "minioadmin"
"""MinIO's default for both keys."""


def chosen_pair(environ: Mapping[str, str]) -> KeyPair | None:
    """Returns the pair that the environment specifies, if any. Raises CommandError."""
    for id_name, secret_name in VARIABLES:
        # MinIO also ignores white space around the values.
        key_id, key = ((secret(environ, name) or "").strip() for name in (id_name, secret_name))
        if not key_id and not key:
            continue
        if not key_id or not key:
            given, missing = (id_name, secret_name) if key_id else (secret_name, id_name)
            raise CommandError(f"{given} is set, but {missing} is not; set both")
        for name, problem in ((id_name, chosen_id_problem(key_id)), (secret_name, chosen_secret_problem(key))):
            if problem:
                raise CommandError(f"{name} {problem}")
        return KeyPair.chosen(key_id, OWNER, key)
    return None


def lone_secret(environ: Mapping[str, str]) -> str:
    """Returns the secret key if the environment has it without an access key, and otherwise "". Raises CommandError.

    A lone secret key cannot become the owner's key, but a generated one opens the copies on the drives.
    """
    for names in VARIABLES:
        key_id, key = ((secret(environ, name) or "").strip() for name in names)
        if key_id or key:
            return "" if key_id else key
    return ""


def is_generated_secret(directory: ClusterDirectory, key: str) -> bool:
    """Returns whether this is the secret key that `up` has generated for the owner."""
    return any(each.is_owners and each.is_default and each.secret == key for each in _pairs(directory))


def stored_pair(directory: ClusterDirectory) -> KeyPair | None:
    """Returns the line of the root keys, if they came from variables. Only a line of release 0.6 has no verifier."""
    return next((each for each in _pairs(directory) if each.is_chosen), None)


def refuse_missing_pair(directory: ClusterDirectory, *, replaces_minio: bool) -> None:
    """Raises CommandError if an existing cluster must not start without keys in the environment."""
    if (stored := stored_pair(directory)) is None:
        return
    names = MINIO_PAIR if replaces_minio else BOTH_PAIRS
    if stored.secret == WELL_KNOWN_KEY or stored.verifier == root_keys.verifier_of(stored.id, WELL_KNOWN_KEY):
        raise CommandError(
            f"this store has the well-known root keys {WELL_KNOWN_KEY}, with which anyone can read it; set {names} to "
            f"new keys, or to {WELL_KNOWN_KEY} to keep them"
        )
    lookup = shlex.join(["objstore", "user", "secret", "--cluster", str(directory.root), stored.id])
    raise CommandError(
        f"this store has its root keys from {names}, which are not set; set them to the same or to new keys",
        *([] if stored.verifier else [f"until then, this command shows the secret key: {lookup}"]),
    )


def other_minio_variables(environ: Mapping[str, str]) -> list[str]:
    """Returns the names of the MINIO_* variables that are set, apart from the keys."""
    keys = {name for pair in VARIABLES for name in pair}
    return [name for name in minio_variables(environ) if name.removesuffix("_FILE") not in keys]


def store(
    directory: ClusterDirectory, pair: KeyPair | None, environ: Mapping[str, str], *, needs_owner: bool = False
) -> None:
    """Stores the result of chosen_pair(). Raises CommandError or ConfigError.

    needs_owner: Create the owner even without a pair, as for a cluster that `up` has just created.
    """
    if not directory.has_proxy:
        return
    try:
        if pair is not None and not _is_generated_pair(directory, pair):
            set_owner_key(directory, pair, current_author(environ))
        elif pair is None and needs_owner:
            add_owner(directory)
    except (UserError, LockTimeout) as error:
        raise CommandError(f"cannot set the owner's key: {error}") from None
    except OSError as error:
        raise CommandError(f"{directory.proxy_conf}: cannot store the owner's key ({error.strerror})") from None


def hold(pair: KeyPair | None) -> None:
    """Lets the servers of this process accept the pair, if it is the one whose verifier is stored."""
    if pair is not None:
        root_keys.hold(pair.id, pair.secret)


def warn_if_other(directory: ClusterDirectory, pair: KeyPair | None, warn: Callable[[str], None]) -> None:
    """Warns that store() will replace the owner's keys of a restored directory. The pair may be a failed guess."""
    hold(pair)
    owned = [(each.id, each.secret) for each in _pairs(directory) if each.is_owners]
    if pair is not None and owned and (pair.id, pair.secret) not in owned:
        warn("warning: the owner's keys in the environment differ from the restored ones, and take their place")


def _is_generated_pair(directory: ClusterDirectory, pair: KeyPair) -> bool:
    """Returns whether this is the pair that `up` printed, which an operator passes back in order to recover."""
    return stored_pair(directory) is None and any(
        each.is_owners and (each.id, each.secret) == (pair.id, pair.secret) for each in _pairs(directory)
    )


def _pairs(directory: ClusterDirectory) -> list[KeyPair]:
    try:
        return AccessKeyFile.open(directory, Fs()).pairs() if directory.exists and directory.has_proxy else []
    except ConfigError:  # The proxy has no users of its own, or the start reports the file.
        return []
