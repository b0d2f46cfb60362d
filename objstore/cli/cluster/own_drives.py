"""The drives of `objstore policy add --own-drives`: NODE/DRIVE, DRIVE for that name on every node, or a path."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from objstore.admin.drive_changes import ChangeRequest, ResolvedChange, resolve_change
from objstore.admin.rings import RingAdmin
from objstore.cli.cluster.ring_changes import with_drive_names
from objstore.cli.terminal import USAGE, CommandError
from objstore.core.ellipses import expanded


@contextmanager
def own_drives(rings: RingAdmin, words: Sequence[str]) -> Iterator[list[ResolvedChange]]:
    """Yields the addition of each drive. Raises CommandError, and the errors of resolve_change()."""
    with ExitStack() as links:
        requests = [links.enter_context(with_drive_names(rings, each)) for each in _requests(rings, words)]
        if any(request.weight is None for request in requests):
            # Weights by size cannot be compared with the default weight.
            requests = [replace(request, weight=None) for request in requests]
        yield [resolve_change(rings, request) for request in dict.fromkeys(requests)]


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
                yield ChangeRequest("add", next(iter(rings.nodes)), name)
            else:
                raise CommandError(f"--own-drives {name}: the cluster has several nodes; write NODE/DRIVE", code=USAGE)
