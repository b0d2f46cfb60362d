"""The addition of a storage policy to a node's swift.conf, and the choice of the default policy.

A server refuses requests for a policy that it does not know. A new policy therefore starts as pending: it is
deprecated, so that no client can choose it. It is offered to clients once all processes of all nodes have loaded it.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from objstore.cluster.ini_editor import IniEditor
from objstore.core.policy import LEGACY_NAME, ErasureScheme, Policies, Policy
from objstore.runtime.config.cluster import ENGINE_KEY, PACKED_MODULE, POLICY_SECTION
from objstore.runtime.disk.fs import Fs

ENGINE_LINES = f"# Do not edit the next line. It keeps release 0.1 from starting.\n{ENGINE_KEY} = {PACKED_MODULE}\n"
_LOCK = ".policy.lock"
_LOCK_TIMEOUT_S = 5.0
_PENDING = "# Clients cannot choose this policy until all nodes know it. To finish, repeat: objstore policy add"
_ERASURE = """\
# Never change the scheme, because stored objects could no longer be read.
policy_type = erasure_coding
ec_type = {scheme.ec_type}
ec_num_data_fragments = {scheme.data_fragments}
ec_num_parity_fragments = {scheme.parity_fragments}
ec_object_segment_size = {scheme.segment_size}
"""


@contextmanager
def swift_conf_lock(etc: Path, fs: Fs) -> Iterator[None]:
    """Excludes other commands and the agent from the policies. Raises LockTimeout.

    The lock file is removed, because they may run as different users.
    """
    path = str(etc / _LOCK)
    with fs.lock(path, _LOCK_TIMEOUT_S):
        try:
            yield
        finally:
            fs.unlink(path)


def policy_sections(editor: IniEditor) -> dict[int, str]:
    """Returns the sections of the policies by index. A file without any gets the section of its implicit policy."""
    if not any(map(POLICY_SECTION.fullmatch, editor.sections)):
        editor.add("storage-policy:0", f"name = {LEGACY_NAME}\ndefault = yes")
    return {int(found["index"]): name for name in editor.sections if (found := POLICY_SECTION.fullmatch(name))}


def erasure_lines(scheme: ErasureScheme | None) -> str:
    """Returns the lines of a policy's section that define its scheme."""
    return "" if scheme is None else _ERASURE.format(scheme=scheme)


def with_pending_policy(text: str, known: Policies, policy: Policy) -> str:
    """Returns the text of swift.conf, which defines `known`, with a section for a new policy after the others."""
    # A single policy is the default without saying so, and may not have a section.
    editor, section = IniEditor(with_default(text, known.default.index)), f"storage-policy:{policy.index}"
    *_, last = policy_sections(editor).values()
    editor.add_section(section, after=last)
    lines = f"name = {policy.name}\n{_PENDING}\ndeprecated = yes\n"
    editor.add(section, lines + erasure_lines(policy.erasure) + ENGINE_LINES)
    return str(editor)


def is_pending(text: str, index: int) -> bool:
    editor = IniEditor(text)
    section = policy_sections(editor).get(index)
    return section is not None and editor.has_comment(section, _PENDING)


def with_offered_policy(text: str, index: int) -> str:
    """Returns the text with a pending policy available to clients. A policy that an operator deprecated stays so."""
    if not is_pending(text, index):
        return text
    editor = IniEditor(text)
    section = policy_sections(editor)[index]
    editor.remove_comment(section, _PENDING)
    editor.remove(section, "deprecated")
    return str(editor)


def with_default(text: str, index: int) -> str:
    """Returns the text with this policy as the only default."""
    editor = IniEditor(text)
    for own, section in policy_sections(editor).items():
        if own == index or editor.has(section, "default"):
            editor.set(section, "default", "yes" if own == index else "no", after="name")
    return str(editor)


def with_classes(text: str, known: Policies, index: int, classes: Sequence[str]) -> str:
    """Returns the text of swift.conf, which defines `known`, with exactly these storage classes for one policy.

    Other policies lose them. Objects stay where they are, because each one names the policy of its body.
    """
    editor = IniEditor(text)
    for own, section in policy_sections(editor).items():
        policy = known.by_index(own)
        kept = [name for name in policy.storage_classes if name not in classes] if policy is not None else []
        if names := ", ".join(classes if own == index else kept):
            editor.set(section, "storage_classes", names, after="name")
        else:
            editor.remove(section, "storage_classes")
    return str(editor)
