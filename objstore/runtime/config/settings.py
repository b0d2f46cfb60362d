"""Typed settings, with one frozen dataclass for each ini section and one documented field for each key.

    @dataclass(frozen=True)
    class HealthcheckSettings(Settings):
        disable_path: str = setting("", text, "Return 503 while a file exists at this path.")

from_pairs() parses a section's strings, and returns the settings together with all problems, not only the first. The
samples in etc/ are generated from the same fields. Nothing is parsed lazily, so an invalid value is found before a
server starts.
"""

import dataclasses
import difflib
import functools
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal, Self

from objstore.runtime.config.comments import may_have_comment


@dataclass(frozen=True, slots=True)
class SettingProblem:
    """One problem with one key. `expected` completes the phrase 'expected …', and `hint` is a next step or ''."""

    key: str
    value: str
    expected: str
    hint: str = ""


@dataclass(frozen=True, slots=True)
class SettingType:
    """The type of a setting. `parse` converts its text or raises ValueError, and `expected` describes the valid
    values.

    is_plain: No value can name a file, a program, code or a server to contact. Only such a setting can be changed
    through the console, whose administrators have no access to the nodes' operating systems.
    """

    parse: Callable[[str], Any]
    expected: str
    is_plain: bool = False


def setting(default: str, kind: SettingType, doc: str, *, advanced: bool = False, is_used: bool = True) -> Any:
    """Returns a field for a Settings class.

    default: The default as it would be written in the file. It must parse.
    advanced: If true, the sample lists the key in a second block, below the commonly changed ones.
    is_used: See unused().
    """
    kind.parse(default)
    # Use a factory, because a parsed value may be a dict, which dataclass refuses as a default.
    return field(
        default_factory=lambda: kind.parse(default),
        metadata={"default": default, "kind": kind, "doc": doc, "advanced": advanced, "is_used": is_used},
    )


def unused(why: str, default: str = "") -> Any:
    """Returns a field for a key that another program defines in a section of this name, and that has no effect here.

    The key does not prevent a start. The configuration report lists it with the reason `why`, and the samples omit it.
    """
    return setting(default, text, why, advanced=True, is_used=False)


@dataclass(frozen=True)
class Settings:
    """The base class of all sections. Keys are field names, and keys with a prefix in WILDCARDS are kept as text in
    `extra`."""

    WILDCARDS: ClassVar[tuple[str, ...]] = ()
    OF_NEW_CLUSTER: ClassVar[Mapping[str, str]] = {}
    """The values that a new cluster's files set in a daemon's section.

    The defaults are Swift's, which suit large clusters. In a new cluster, failures should be repaired within seconds,
    and an idle pass costs almost nothing. {kind} expands to the kind of server, and {rsync} to the base URL of the
    node's rsync modules.
    """
    OF_ONE_MACHINE: ClassVar[Mapping[str, str]] = {}
    """Additional values for a cluster whose nodes all run on one machine, which its owner also needs for other work."""
    extra: Mapping[str, str] = field(default_factory=dict, kw_only=True)

    @classmethod
    @functools.cache  # Checking a file calls this hundreds of times.
    def keys(cls) -> Mapping[str, dataclasses.Field[Any]]:
        return {item.name: item for item in dataclasses.fields(cls) if "kind" in item.metadata}

    @classmethod
    def from_pairs(
        cls, pairs: Mapping[str, str], *, ignore: frozenset[str] = frozenset()
    ) -> tuple[Self, list[SettingProblem]]:
        """Returns the settings of a section and its problems. A key with a problem keeps its default.

        ignore: Keys that belong elsewhere, such as PasteDeploy's `use` or the [DEFAULT] keys of other sections.
        """
        known, values, extra, problems = cls.keys(), {}, {}, []
        for key, text in pairs.items():
            if key in known:
                kind: SettingType = known[key].metadata["kind"]
                try:
                    if may_have_comment(key, text):
                        raise ValueError("a comment needs a space before its # or ;")
                    values[key] = kind.parse(text.strip())
                except ValueError as error:
                    hint = "without quotation marks" if is_quoted(text) else _hint(error)
                    problems.append(SettingProblem(key, text, kind.expected, hint))
            elif key.startswith(cls.WILDCARDS) and cls.WILDCARDS:
                extra[key] = text
            elif key not in ignore:
                problems.append(SettingProblem(key, text, "a known setting", did_you_mean(key, known)))
        return cls(**values, extra=extra), problems


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Returns a hint that suggests the closest known name, or "" if none is similar."""
    by_lower = {each.lower(): each for each in known}
    if name.lower() in by_lower:
        return f"did you mean {by_lower[name.lower()]!r}? Names are case-sensitive"
    near = difflib.get_close_matches(name.lower(), by_lower, n=1, cutoff=0.7)
    return f"did you mean {by_lower[near[0]]!r}?" if near else ""


def is_quoted(value: str) -> bool:
    """Returns whether a whole value is in quotation marks, which an ini file treats as part of the value."""
    bare = value.strip()
    return len(bare) > 1 and bare[0] in "\"'" and bare.find(bare[0], 1) == len(bare) - 1


def _hint(error: ValueError) -> str:
    """Returns a parser's addition to `expected`. Python's own messages about invalid literals are dropped."""
    message = str(error)
    return "" if message.startswith(("invalid literal", "could not convert")) else message


def number(least: int, most: int | None = None) -> SettingType:
    """Returns the type of an integer from `least` to `most` inclusive."""

    def parse(text: str) -> int:
        value = int(text)
        if value < least or (most is not None and value > most):
            raise ValueError(f"{value} is out of range")
        return value

    return SettingType(
        parse,
        f"a whole number from {least} to {most}" if most is not None else f"a whole number, {least} or more",
        is_plain=True,
    )


def decimal(least: float, most: float | None = None) -> SettingType:
    """Returns the type of a finite number from `least` to `most` inclusive, for seconds, factors and percentages."""

    def parse(text: str) -> float:
        value = float(text)
        if not value >= least or (most is not None and value > most) or value == float("inf"):
            raise ValueError(f"{text} is out of range")
        return value

    return SettingType(
        parse,
        f"a number from {least:g} to {most:g}" if most is not None else f"a number, {least:g} or more",
        is_plain=True,
    )


def choice(*options: str) -> SettingType:
    def parse(text: str) -> str:
        if text.lower() not in options:
            raise ValueError("")
        return text.lower()

    return SettingType(parse, "one of " + ", ".join(options), is_plain=True)


def _boolean(text: str) -> bool:
    if text.lower() in ("true", "yes", "on", "1", "t", "y"):
        return True
    if text.lower() in ("false", "no", "off", "0", "f", "n", ""):
        return False
    raise ValueError("")


def reads[F: Callable[..., Any]](settings_class: type[Settings]) -> Callable[[F], F]:
    """Returns a decorator that declares a factory's settings class, as in @reads(HealthcheckSettings).

    The declaration lets files be checked before anything is built (factories.py).
    """

    def mark(factory: F) -> F:
        vars(factory)["settings_class"] = settings_class
        return factory

    return mark


text = SettingType(str, "text")
boolean = SettingType(_boolean, "yes or no", is_plain=True)
Switch = bool | Literal["auto"]
switch = SettingType(
    lambda value: "auto" if value.lower() == "auto" else _boolean(value), "yes, no or auto", is_plain=True
)
names = SettingType(
    lambda value: tuple(item.strip() for item in value.split(",") if item.strip()), "names separated by commas"
)
plain_text = dataclasses.replace(text, is_plain=True)
plain_names = dataclasses.replace(names, is_plain=True)
