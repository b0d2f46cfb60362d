"""Looks up the IDs of the users and roles that a policy names. proxy/authz/policy/bindings.py has their stored form."""

import json
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from typing import Any

from objstore.core.errors import BadRequest
from objstore.proxy.authz.iam.directory import derived_id
from objstore.proxy.authz.iam.grantees import Grantees
from objstore.proxy.authz.iam.sealed_ids import OWNER_BYTES_MAX
from objstore.proxy.authz.namesakes import ID_MARK, generation_name, split_generation
from objstore.proxy.authz.policy.bindings import decode_bindings, encode_bindings
from objstore.proxy.authz.policy.document import ROLE_MARK, principals_of
lazy from objstore.proxy.authz.iam.directory import IamDirectory, IamIdentity
lazy from objstore.proxy.authz.iam.service import IdentityService

_OWN_ACCOUNT = "arn:aws:iam:::"


class PrincipalBinder:
    """Looks up the principals of valid policies. Its methods raise UserDirectoryUnavailable.

    own: For a trust policy, the directory of the role's account, which is also that of an ARN without an account.
    """

    def __init__(self, identities: IdentityService, own: IamDirectory | None = None) -> None:
        self._identities = identities
        self._own = own
        self._directory: Callable[[str], IamDirectory | None] = cache(self._read)

    def bindings(self, text: str) -> str:
        """Returns the bindings of a new policy, or '' if it names no user and no role.

        Raises BadRequest for an ARN with a wrong path, and for a Deny of a principal that does not exist.
        """
        bindings: dict[str, list[str]] = {}
        has_users = False
        for is_denied, values, position, name in self._principals(json.loads(text)):
            written: str = values[position]
            has_users |= ":" in name
            if ":" in name and (names := self._names(written, name)):
                bindings[name] = names
            elif is_denied and not self._may_exist(name):
                raise BadRequest(f"The Deny for {written[:128]} would never apply: that principal does not exist.")
            elif ":" in name and (next_user := self._of_generation(name)) != name:
                bindings[name] = [next_user]
        return encode_bindings(text, bindings) if has_users else ""

    def shown(self, text: str, bindings: str) -> str:
        """Returns a stored policy with the current ARN of each renamed principal, and the ID of each deleted one.

        A client that edits the result and stores it again therefore grants nothing to a later user of an old name.
        """
        names = decode_bindings(text, bindings)
        try:
            content, is_changed = json.loads(text), False
            principals = list(self._principals(content))
        except ValueError, LookupError, TypeError, AttributeError, BadRequest:
            return text  # Its owner must be able to see a policy that an earlier release has accepted.
        for _, values, position, name in principals:
            if ":" in name:
                stored = [name] if names is None else names.get(name, [name])
                current = self._shown(name, stored, values[position], is_bound=names is not None)
                is_changed |= current != values[position]
                values[position] = current
        return json.dumps(content, separators=(",", ":")) if is_changed else text

    def _shown(self, name: str, stored: list[str], written: str, *, is_bound: bool) -> str:
        """Returns one principal as shown() shows it. stored: The names that it stands for."""
        external = next((each for each in stored if ID_MARK not in each or split_generation(each)), None)
        if external is None:
            return self._current(name, stored[0].partition(ID_MARK)[2], written) if len(stored) == 1 else written
        if is_bound:
            user, generation = split_generation(external) or (external, 0)
            is_removed = generation < self._identities.generation(user)
        else:
            is_removed = Grantees(self._identities).shown(external) is None
        if not is_removed:
            return written
        others = [each for each in stored if each != external]
        return self._shown(name, others, written, is_bound=is_bound) if others else derived_id(external)

    def _principals(self, content: Mapping[str, Any]) -> Iterator[tuple[bool, Any, Any, str]]:
        """Yields (whether it is denied, the JSON value that holds it, its position there, its name) by principal."""
        statements = content["Statement"]
        for statement in statements if isinstance(statements, list) else [statements]:
            element = statement.get("Principal", statement.get("NotPrincipal"))
            is_denied = statement["Effect"] == "Deny" and "Principal" in statement
            for kind in ("AWS", "CanonicalUser") if isinstance(element, dict) else ():
                given = element.get(kind, [])
                values: Any = given if isinstance(given, list) else element
                for position in range(len(given)) if isinstance(given, list) else [kind]:
                    written = values[position]
                    if self._own is not None:
                        written = written.replace(_OWN_ACCOUNT, f"arn:aws:iam::{self._own.owner}:")
                    for name in principals_of({kind: written})[0] - {"*"}:
                        yield is_denied, values, position, name

    def _names(self, written: str, name: str) -> list[str]:
        """Returns the names that a user or a role stands for. Raises BadRequest."""
        owner, kind = name.partition(":")[0], _kind(name)
        external = None if kind == "role" else self._identities.external_name(name)
        names = [] if external is None else [self._of_generation(external)]
        directory = self._directory(owner)
        entry = None if directory is None else directory.identities(kind).get(_last_part(name).lower())
        if directory is None or entry is None:
            return names
        # The entry of an external user has a path of its own, but that user's ARN has none.
        is_for_external = kind == "user" and not entry.is_standalone and not entry.keys
        if not _is_spelling(written, kind, entry):
            if names or (is_for_external and not self._identities.can_list_users(owner)):
                return names
            raise BadRequest(f"Invalid principal in policy: {written[:128]}. Write {directory.arn_of(kind, entry)}.")
        if is_for_external and self._may_exist(own := f"{owner}:{entry.name}"):
            names.append(self._of_generation(self._identities.external_name(own) or own))
        return sorted({directory.id_name(entry), *names})

    def _of_generation(self, user: str) -> str:
        return generation_name(user, self._identities.generation(user))

    def _may_exist(self, name: str) -> bool:
        """Returns whether an account or an external user exists, or cannot be looked up."""
        owner, colon, _ = name.partition(":")
        if _kind(name) == "role":
            return False
        if not self._identities.can_list_users(owner):
            return True
        if colon:
            return self._identities.external_name(name) is not None
        return self._identities.has_account(owner) or self._directory(owner) is not None

    def _current(self, name: str, identity_id: str, written: str) -> str:
        directory, kind = self._directory(name.partition(":")[0]), _kind(name)
        entries = () if directory is None else directory.identities(kind).values()
        entry = next((each for each in entries if each.id == identity_id), None)
        if directory is None or entry is None:
            return identity_id
        if _is_spelling(written, kind, entry) and _last_part(name).lower() == entry.name.lower():
            return written
        return directory.arn_of(kind, entry) if f":{kind}/" in written else f"{directory.owner}:{entry.name}"

    def _read(self, owner: str) -> IamDirectory | None:
        if self._own is not None and owner == self._own.owner:
            return self._own
        is_possible = owner.isprintable() and 0 < len(owner.encode()) <= OWNER_BYTES_MAX
        return self._identities.directory(owner, fresh=True) if is_possible else None


def _kind(name: str) -> str:
    return "role" if ROLE_MARK in name.partition(":")[2] else "user"


def _last_part(name: str) -> str:
    return name.partition(":")[2].rpartition("/")[2]


def _is_spelling(written: str, kind: str, entry: IamIdentity) -> bool:
    """Returns whether a principal has the path of the entry. One that is no ARN has no path."""
    _, is_arn, rest = written.partition(f":{kind}/")
    return not is_arn or f"/{rest}".rpartition("/")[0] + "/" == entry.path
