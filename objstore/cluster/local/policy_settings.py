"""The addition of a storage policy to a node's swift.conf, and the choice of the default policy.

A server refuses requests for a policy that it does not know. A new policy therefore starts as pending: it is
deprecated, so that no client can choose it. It is offered to clients once all processes of all nodes have loaded it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from pathlib import Path

from objstore.cluster.local.engine_settings import SECTION, EngineStage, with_stages
from objstore.config.cluster import FILE_NAME
from objstore.core.policy import ErasureScheme, Policies, Policy

_PENDING = "# Clients cannot choose this policy until all nodes know it. To finish, repeat: objstore policy add\n"
_ERASURE = """\
# Never change the scheme, because stored objects could no longer be read.
policy_type = erasure_coding
ec_type = {scheme.ec_type}
ec_num_data_fragments = {scheme.data_fragments}
ec_num_parity_fragments = {scheme.parity_fragments}
ec_object_segment_size = {scheme.segment_size}
"""


def erasure_lines(scheme: ErasureScheme | None) -> str:
    """Returns the lines of a policy's section that define its scheme."""
    return "" if scheme is None else _ERASURE.format(scheme=scheme)


def read_text(etc: Path) -> str:
    """Returns the text of swift.conf. Raises OSError."""
    return (etc / FILE_NAME).read_text(encoding="latin-1")


def with_pending_policy(text: str, known: Policies, policy: Policy) -> str:
    """Returns the text of swift.conf, which defines `known`, with a section for a new policy after the others."""
    # A single policy is the default without saying so, and may not have a section.
    text = with_default(with_stages(text, {}), known.default.index)
    section = f"[storage-policy:{policy.index}]\nname = {policy.name}\n{_PENDING}deprecated = yes\n"
    section += erasure_lines(policy.erasure) + EngineStage(policy.engine).lines()
    *_, last = SECTION.finditer(text)
    # The comments at the end of a section usually describe the next one.
    end = last.start() + len(re.sub(r"(?m)(?:^[ \t]*(?:[#;].*)?\n)*\Z", "", last[0]))
    return f"{text[:end]}\n{section}{text[end:]}"


def is_pending(text: str, index: int) -> bool:
    return any(int(section["index"]) == index and _PENDING in section["body"] for section in SECTION.finditer(text))


def with_offered_policy(text: str, index: int) -> str:
    """Returns the text with a pending policy available to clients. A policy that an operator deprecated stays so."""

    def offered(own: int, body: str) -> str:
        return _without(body.replace(_PENDING, ""), "deprecated") if own == index and _PENDING in body else body

    return _with_bodies(text, offered)


def with_default(text: str, index: int) -> str:
    """Returns the text with this policy as the only default."""

    def marked(own: int, body: str) -> str:
        line = f"default = {'yes' if own == index else 'no'}\n"
        replaced, count = re.subn(_entry("default"), line, body)
        return replaced if count or own != index else re.sub(_entry("name"), lambda name: name[0] + line, body, count=1)

    return _with_bodies(text, marked)


def with_classes(text: str, known: Policies, index: int, classes: Sequence[str]) -> str:
    """Returns the text of swift.conf, which defines `known`, with exactly these storage classes for one policy.

    Other policies lose them. Objects stay where they are, because each one names the policy of its body.
    """

    def mapped(own: int, body: str) -> str:
        policy = known.by_index(own)
        kept = [name for name in policy.storage_classes if name not in classes] if policy is not None else []
        names = ", ".join(classes if own == index else kept)
        line = f"storage_classes = {names}\n" if names else ""
        return re.sub(_entry("name"), lambda name: name[0] + line, _without(body, "storage_classes"), count=1)

    return _with_bodies(with_stages(text, {}), mapped)


def _with_bodies(text: str, change: Callable[[int, str], str]) -> str:
    """Replaces the lines below the heading of each policy with the result of change(index, lines)."""
    return SECTION.sub(
        lambda section: section[0].removesuffix(section["body"]) + change(int(section["index"]), section["body"]),
        text if text.endswith("\n") else f"{text}\n",
    )


def _without(body: str, key: str) -> str:
    return re.sub(_entry(key), "", body)


def _entry(key: str) -> str:
    return rf"(?m)^{key}[ \t]*[=:].*\n"
