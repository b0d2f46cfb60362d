"""The storage engines in a node's swift.conf, and the stages in which `objstore engine` changes them.

    files  ->  unpacking, convert_to packed  ->  packed, convert_to packed   ->  packed
    packed -> (packed, convert_to files)     ->  unpacking, convert_to files ->  files

Only the packed engine serves buckets with the native format of versions, and no bucket gets that format while
convert_to is set. Those buckets are converted to Swift's format in the stage in parentheses, which a cluster skips
unless it has stored_format = 5.

The processes of two neighbouring stages can share a drive, but a process with the file engine cannot read what one with
the packed engine writes. All processes of a node must therefore have reached a stage before the node enters the next.
Different nodes may be in any stages, because they exchange objects and not their stored form.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.ini_editor import IniEditor, read_text
from objstore.cluster.local.traffic_settings import replace_swift_conf
from objstore.config.cluster import CONVERT_KEY, ENGINE_KEY, ENGINE_MODULES, FILE_NAME, POLICY_SECTION
from objstore.core.policy import FILE_ENGINE, LEGACY_NAME, OFFERED_ENGINES, PACKED_ENGINE, UNPACKING_ENGINE, Policy
from objstore.runtime.disk.fs import Fs

_WARNING = "# Packed objects cannot be read without the next line. To change it, run: objstore engine DIR files"
_LOCK = ".engine.lock"
_LOCK_TIMEOUT_S = 5.0


@dataclass(frozen=True, slots=True)
class EngineStage:
    """The engine of a policy on one node, and the target of its unfinished conversion or ""."""

    engine: str
    convert_to: str = ""

    @classmethod
    def of(cls, policy: Policy) -> EngineStage:
        return cls(policy.engine, policy.convert_to)

    @property
    def moves_objects(self) -> bool:
        """Whether the converter runs in this stage, which it does once new objects are written in the target's form."""
        return (self.engine, self.convert_to) in ((PACKED_ENGINE, PACKED_ENGINE), (UNPACKING_ENGINE, FILE_ENGINE))

    def lines(self) -> str:
        """Returns the lines of a policy's section. Swift's layout has none, so that earlier releases accept it."""
        module = ENGINE_MODULES[self.engine]
        text = f"{_WARNING}\n{ENGINE_KEY} = {module}\n" if module else ""
        return text + (f"{CONVERT_KEY} = {self.convert_to}\n" if self.convert_to else "")

    def __str__(self) -> str:
        return f"converting to {self.convert_to}" if self.convert_to else self.engine


LEAVING_PACKED = EngineStage(PACKED_ENGINE, FILE_ENGINE)
"""The stage in which native buckets still work, but no further bucket becomes native."""


def stages_to(target: str) -> tuple[EngineStage, ...]:
    """Returns the stages that lead to an engine, from any other stage."""
    packing = (EngineStage(PACKED_ENGINE, target),) if target == PACKED_ENGINE else ()
    return EngineStage(UNPACKING_ENGINE, target), *packing, EngineStage(target)


def may_follow(current: EngineStage, following: EngineStage) -> bool:
    """Returns whether a node may go from one stage to another. A conversion can be reversed at any time."""
    if following == LEAVING_PACKED or (current == LEAVING_PACKED and following.convert_to == following.engine):
        return current.engine == following.engine == PACKED_ENGINE
    target = following.convert_to or following.engine
    stages = stages_to(target)
    if target not in OFFERED_ENGINES or following not in stages:
        return False
    return following in (current, stages[0]) or current == stages[stages.index(following) - 1]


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


def write_stages(etc: Path, stages: Mapping[int, EngineStage], fs: Fs) -> None:
    """Changes the stages of some policies, by index, in swift.conf. Raises OSError."""
    replace_swift_conf(etc, with_stages(read_text(etc / FILE_NAME), stages), fs)


def with_stages(text: str, stages: Mapping[int, EngineStage]) -> str:
    """Returns the text of swift.conf with these stages. All other lines stay as they are."""
    editor = IniEditor(text)
    for index, section in policy_sections(editor).items():
        if index in stages:
            editor.remove_comment(section, _WARNING)
            editor.remove(section, ENGINE_KEY)
            editor.remove(section, CONVERT_KEY)
            editor.add(section, stages[index].lines())
    return str(editor)


def policy_sections(editor: IniEditor) -> dict[int, str]:
    """Returns the sections of the policies by index. A file without any gets the section of its implicit policy."""
    if not any(map(POLICY_SECTION.fullmatch, editor.sections)):
        editor.add("storage-policy:0", f"name = {LEGACY_NAME}\ndefault = yes")
    return {int(found["index"]): name for name in editor.sections if (found := POLICY_SECTION.fullmatch(name))}
