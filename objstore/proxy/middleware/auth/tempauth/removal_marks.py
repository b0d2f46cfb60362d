"""Marks of users whose line a proxy has seen vanish, as files beside its configuration.

    .removed-<digest of the user and the generation>        the binding that the user had

A command that removes a user raises the generation in the same change. After an edit of the file, the node does that a
moment later (admin/users/removals.py), and would miss a namesake who is added before then. A user who returns with the
same key is the same user, whose line may have been missing only because the file was being written.
"""

import hashlib
from collections.abc import Iterable
from pathlib import Path

from objstore.proxy.middleware.auth.tempauth.users import User
from objstore.runtime.disk.fs import Fs

_PREFIX = ".removed-"


class RemovalMarks:
    """The marks beside a configuration, which is a file or a conf.d directory. The methods raise OSError."""

    def __init__(self, configuration: Path) -> None:
        self._folder = configuration.parent

    def add(self, user: User) -> None:
        Fs().replace_file(str(self._folder / _name(user.identity, user.generation)), user.binding.encode(), 0o600)

    def discard(self, identity: str, generation: int) -> None:
        Fs().unlink(str(self._folder / _name(identity, generation)))

    def successors(self, users: Iterable[User]) -> list[User]:
        """Returns the users who have taken the place of a marked one, and drops the marks of those who are back."""
        marks, found = {name for name in Fs().names(str(self._folder)) if name.startswith(_PREFIX)}, []
        for user in users if marks else ():
            name = _name(user.identity, user.generation)
            binding = Fs().content(str(self._folder / name)) if name in marks else None
            if binding == user.binding.encode():
                self.discard(user.identity, user.generation)
            elif binding is not None:
                found.append(user)
        return found


def _name(identity: str, generation: int) -> str:
    return _PREFIX + hashlib.sha256(f"{identity}\0{generation}".encode()).hexdigest()[:32]
