"""Notices users whose line was removed by an edit of the file, and retires their names as `objstore user remove` does.

DIR/etc/users.json has the generation of each user that the node has last seen: {"test:ann": 0}. Under `objstore up`, a
thread compares the file with it after every change, and so does every command that changes a user.
"""

import json
import logging
import os
import re
import shlex
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from objstore.admin import journal
from objstore.admin.configuration.node_files import NodeFiles
from objstore.admin.section_file import SectionFile
from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.user_file import TEMPAUTH, UserError, UserFile, locked
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import DomainError
from objstore.proxy.middleware.auth.tempauth.removal_marks import RemovalMarks
from objstore.proxy.middleware.auth.tempauth.users import parse_users
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

FILE_NAME = "users.json"
_AUTHOR = "an edit of the file"
_POLL_S = 0.5
_JOURNALED_REMOVAL = re.compile(r' did=("user remove .*")$', re.MULTILINE)
_log = logging.getLogger("objstore.config")


def retire_removed(directory: ClusterDirectory) -> None:
    """Retires the names of the users who have vanished since the last call. The caller holds locked().

    Raises UserError, ConfigError, DomainError or OSError.
    """
    section = SectionFile.of_filter(directory.proxy_conf, TEMPAUTH, Fs())
    if section is None:
        return
    users, problems = parse_users({option: entry.value for option, entry in section.entries.items()})
    if problems:  # A mistyped line has removed no one, and the proxy keeps its previous users.
        return
    file, marks, known = UserFile(section), RemovalMarks(directory.proxy_conf), _known_users(directory)
    gone = {name: each for name, each in known.items() if name not in users and file.generation(name) == each}
    gone |= {user.identity: user.generation for user in marks.successors(users.values())}
    for name, generation in gone.items():
        AccessKeyFile.open(directory, Fs()).revoke_all(name)
        UserFile.open(directory.proxy_conf, Fs()).retire(name)
        marks.discard(name, generation)
        journal.note(directory, _AUTHOR, "user", "remove", name)
    present = {user.identity: user.generation for user in UserFile.open(directory.proxy_conf, Fs()).users()}
    if present != known:
        Fs().replace_file(str(directory.etc / FILE_NAME), json.dumps(present, indent=1).encode(), 0o640)


def check_removals(directory: ClusterDirectory) -> None:
    """Calls retire_removed() when a node starts, reloads or stops. watch_removals() reports a lasting problem."""
    with suppress(UserError, ConfigError, DomainError, OSError), locked(directory):
        retire_removed(directory)


def watch_removals(directory: ClusterDirectory) -> None:
    """Runs forever. A change counts when two polls in a row have seen it, because an editor may still be writing."""
    seen = passed = None
    logged = ""
    while True:
        time.sleep(_POLL_S)
        before, seen = seen, _signature(directory.proxy_conf)
        if not seen or seen != before or seen == passed:
            continue
        try:
            # A command holds the first lock until it has stored its edit in the cluster, or has taken it back.
            with NodeFiles(directory).locked(), locked(directory):
                if _signature(directory.proxy_conf) == seen:
                    retire_removed(directory)
                    passed, logged = seen, ""
        except (UserError, ConfigError, DomainError, OSError) as error:
            if str(error) != logged:
                _log.warning("cannot check the configuration for removed users: %s", logged := str(error))


def _signature(path: Path) -> list[tuple[int, int, int]]:
    with suppress(OSError):
        files = presence.matching(path, "*.conf") if presence.is_dir(path) else [path]
        return [(status.st_ino, status.st_size, status.st_mtime_ns) for status in map(os.stat, files)]
    return []


def _known_users(directory: ClusterDirectory) -> dict[str, int]:
    with suppress(ValueError):
        known = json.loads(Fs().content(str(directory.etc / FILE_NAME)) or b"")
        return known if isinstance(known, dict) else {}
    return {}


def removed_users(directory: ClusterDirectory) -> Iterator[str]:
    """Yields the users whose removal has left a trace. Release 0.6 and earlier ones did not retire their names."""
    for name, entry in read_record(directory).config.entries.items():
        if entry.value is None and name.startswith(f"{TEMPAUTH}."):
            yield from parse_users({name.partition(".")[2]: "key"})[0]
    for file in journal.files(directory):
        for quoted in _JOURNALED_REMOVAL.findall(file.read_text("utf-8", "replace")):
            with suppress(ValueError):
                yield from (word for word in shlex.split(json.loads(quoted))[2:] if ":" in word)
