"""The registry of the cluster's capabilities. Each filter and server registers its section, and GET /info lists all.

There is one registry per process. It is filled while the pipeline is built, before any fork, and is read-only
afterwards.
"""

import copy
from collections.abc import Iterable
from typing import Any

ADMIN = "admin"
DISALLOWED = "disallowed_sections"


class Capabilities:
    def __init__(self) -> None:
        self._public: dict[str, dict[str, Any]] = {}
        self._admin: dict[str, dict[str, Any]] = {}

    def register(self, section: str, **facts: Any) -> None:
        """Registers public values, which must be valid in JSON. A second call for a section adds to it."""
        _check(section)
        self._public.setdefault(section, {}).update(facts)

    def register_admin(self, section: str, **facts: Any) -> None:
        """Registers values that only a signed request can see. They appear under `admin`."""
        _check(section)
        self._admin.setdefault(section, {}).update(facts)

    def is_registered(self, section: str) -> bool:
        return section in self._public

    def collect(self, admin: bool = False, disallowed: Iterable[str] = ()) -> dict[str, Any]:
        """Returns a copy of the public values, and of the admin values if requested.

        disallowed: Entries of the form `section` or `section.name`, which are left out of the public part.
        """
        withheld = list(disallowed)
        facts: dict[str, Any] = copy.deepcopy(self._public)
        for path in withheld:
            section, dot, fact = path.partition(".")
            if not dot:
                facts.pop(section, None)
            elif section in facts:
                facts[section].pop(fact, None)
        if admin:
            facts[ADMIN] = {**copy.deepcopy(self._admin), DISALLOWED: withheld}
        return facts


def _check(section: str) -> None:
    if section in (ADMIN, DISALLOWED) or "." in section:
        raise ValueError(f"{section!r} is not a valid name for a section of /info")


_registry = Capabilities()
register = _registry.register
is_registered = _registry.is_registered
register_admin = _registry.register_admin
collect = _registry.collect
