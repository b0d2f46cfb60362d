"""The drives of `objstore policy add --own-drives`: NODE/DRIVE, DRIVE for that name on every node, or a path."""

from collections.abc import Iterator, Sequence

from objstore.admin.drive_changes import ChangeRequest, ResolvedChange, resolve_additions
from objstore.admin.rings import RingAdmin
from objstore.cli.cluster.ring_changes import full_path
from objstore.cli.terminal import USAGE, CommandError
from objstore.core.ellipses import expanded


def own_drives(rings: RingAdmin, words: Sequence[str]) -> list[ResolvedChange]:
    """Returns the addition of each drive. Raises CommandError, and the errors of resolve_change()."""
    return resolve_additions(rings, list(_requests(rings, words))) if words else []


def _requests(rings: RingAdmin, words: Sequence[str]) -> Iterator[ChangeRequest]:
    for word in words:
        try:
            names = expanded(word)
        except ValueError as error:
            raise CommandError(f"--own-drives {word}: {error}", code=USAGE) from None
        for name in names:
            node, has_node, drive = name.partition("/")
            if not has_node:
                yield from (ChangeRequest("add", each, name) for each in rings.nodes)
            elif node not in ("", ".", "..", "~"):
                yield ChangeRequest("add", rings.node(node).name, drive)
            elif len(rings.nodes) == 1:
                yield ChangeRequest("add", next(iter(rings.nodes)), full_path(name))
            else:
                raise CommandError(f"--own-drives {name}: the cluster has several nodes; write NODE/DRIVE", code=USAGE)
