"""The IDs of the users and roles that a bucket policy or a trust policy names. authz/iam/bindings.py looks them up.

A policy is stored as its author wrote it, which earlier releases can read. Its bindings are stored beside it:

    ["<digest of the policy>", {"test:team/ann": ["test::id/AIDA…"]}]

Each entry replaces a principal's name by the names that it stands for. A principal without an entry matches only the
first external user of that name. A policy without bindings of its own digest was stored by an earlier release, and
matches every caller who has a plain name (proxy/authz/namesakes.py).
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import replace

from objstore.proxy.authz.policy.document import AccessPolicy


def bound(policy: AccessPolicy, text: str, bindings: str) -> AccessPolicy:
    """Applies stored bindings to the policy that was parsed from `text`."""
    names = decode_bindings(text, bindings)
    if names is None:
        return policy
    statements = (
        replace(
            each, principals=frozenset(n for name in each.principals for n in names.get(name, [name])), is_bound=True
        )
        for each in policy.statements
    )
    return AccessPolicy(tuple(statements))


def encode_bindings(text: str, names: Mapping[str, list[str]]) -> str:
    return json.dumps([_digest(text), names], separators=(",", ":"))


def decode_bindings(text: str, bindings: str) -> dict[str, list[str]] | None:
    """Returns the entries, or None if the bindings do not belong to this policy."""
    digest, names = json.loads(bindings) if bindings else ("", {})
    return dict(names) if digest == _digest(text) else None


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "surrogateescape")).hexdigest()[:16]
