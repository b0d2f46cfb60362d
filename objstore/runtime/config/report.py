"""Validation of a server's ini file, which reports all problems together before anything is started.

The check covers:

- the pipeline, where every name needs a section and every section a known factory;
- every key and value in those sections and in the daemons' sections, against their settings classes;
- [DEFAULT], against all of those classes;
- the names of the other sections.

A filter that is in no pipeline is neither loaded nor checked.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from objstore.runtime.config.boot import PASTE_KEYS
from objstore.runtime.config.errors import UNKNOWN, ConfigProblem, holds_secrets
from objstore.runtime.config.factories import (
    APP_GROUP,
    DAEMON_GROUP,
    FILTER_GROUP,
    Factories,
    installed,
    parse_use,
    replacement,
)
from objstore.runtime.config.inifile import DEFAULT, IniEntry, IniFile
from objstore.runtime.config.server import IGNORED_SWIFT_KEYS, ServerSettings
from objstore.runtime.config.settings import SettingProblem, Settings, did_you_mean, is_quoted

_KINDS = ("pipeline", "app", "filter", "composite", "application", "filter-app")
# Sections of Swift's files that objstore does not read.
_SWIFTS_OWN = ("object-relinker", "swift-hash", "internal-client")
# The proxy's factory reads and checks these sections.
_POLICY_SECTIONS = "proxy-server:policy:"
# The plug-in that owns such a section reads and checks it.
_WATCHER_SECTIONS = "object-auditor:watcher:"


@dataclass(frozen=True, slots=True)
class ConfigReport:
    """The result of a check. Problems prevent the server from starting, and notes are only logged."""

    problems: tuple[ConfigProblem, ...]
    notes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Stage:
    """One element of the pipeline. `settings_class` is None for a third-party factory, whose settings are not
    checked."""

    section: str
    settings_class: type[Settings] | None


def check(ini: IniFile, known: Factories | None = None) -> ConfigReport:
    """Checks a server's file against the factories in `known`, which defaults to the installed ones.

    The factories' modules are imported, but nothing is built.
    """
    problems: list[ConfigProblem] = []
    notes: list[str] = []
    factories = known or installed()
    stages = list(_stages(ini, factories, problems))
    for stage in stages:
        if stage.settings_class is None:
            notes.append(f"[{stage.section}]: its factory is not part of objstore; its settings are not checked")
            continue
        problems += _section_problems(ini, stage.section, stage.settings_class)
        notes += [_shadow_note(stage.section, *pair) for pair in ini.shadowed(stage.section)]
        notes += _unused(ini, stage.section, stage.settings_class)
    daemons = dict(_daemons(ini, factories))
    for section, settings_class in daemons.items():
        problems += daemon_settings(ini, section, settings_class)[1]
    classes = [stage.settings_class for stage in stages if stage.settings_class] + list(daemons.values())
    problems += _default_problems(ini, classes)
    notes += _ineffective(ini, classes)
    problems += _section_names(ini, (*factories.names(DAEMON_GROUP), *_SWIFTS_OWN))
    notes += _literal(ini)
    # A filter that occurs twice in the pipeline is checked twice, so remove duplicates.
    return ConfigReport(tuple(dict.fromkeys(problems)), tuple(dict.fromkeys(notes)))


def daemon_settings[S: Settings](ini: IniFile, section: str, settings_class: type[S]) -> tuple[S, list[ConfigProblem]]:
    """Returns the settings and the problems of a daemon's section, which may be missing.

    Keys of [DEFAULT] apply if the class defines them. Problems with those keys are reported with [DEFAULT] instead.
    """
    mine, values = ini.entries(section), ini.own_pairs(section)
    known = settings_class.keys()
    settings, problems = settings_class.from_pairs(
        {key: value for key, value in values.items() if key in mine or key in known},
        ignore=IGNORED_SWIFT_KEYS.union(ServerSettings.keys()),
    )
    return settings, [_located(section, mine[item.key], item) for item in problems if item.key in mine]


def _daemons(ini: IniFile, factories: Factories) -> Iterator[tuple[str, type[Settings]]]:
    """Yields each daemon section that is present, with its settings class."""
    for name in factories.names(DAEMON_GROUP):
        settings_class = factories.settings_class(DAEMON_GROUP, name)
        if name in ini.sections and settings_class is not None:
            yield name, settings_class


def pipeline(ini: IniFile) -> tuple[str, ...]:
    """Returns the names in [pipeline:main] with the application last, or ('main',) if there is only [app:main]."""
    entry = ini.entries("pipeline:main").get("pipeline")
    return tuple(entry.value.split()) if entry is not None else ("main",)


def section_of(ini: IniFile, name: str, is_app: bool) -> str | None:
    """Returns the section for a name in the pipeline, or None if there is none."""
    prefixes = ("app", "application", "composite") if is_app else ("filter",)
    return next((f"{prefix}:{name}" for prefix in prefixes if f"{prefix}:{name}" in ini.sections), None)


def _stages(ini: IniFile, factories: Factories, problems: list[ConfigProblem]) -> Iterator[Stage]:
    listed = pipeline(ini)
    for number, name in enumerate(listed, start=1):
        is_app = number == len(listed)
        section = section_of(ini, name, is_app)
        if section is None:
            problems.append(_missing_section(ini, name, is_app))
            continue
        entry = ini.entries(section).get("use")
        if entry is None:
            factory = ini.entries(section).get("paste.filter_factory")
            ours = replacement("paste.filter_factory", factory.value) if factory is not None else None
            if ours is not None:
                yield Stage(section, factories.settings_class(FILTER_GROUP, ours))
            elif not any(key.startswith("paste.") for key in ini.entries(section)):
                hint = _in_other_case("use", ini.entries(section))
                problems.append(ConfigProblem(str(ini.path), section, "use", "", "use = egg:objstore#NAME", hint))
            continue
        if is_quoted(entry.value):
            problems.append(_problem(section, entry, "use = egg:objstore#NAME", "without quotation marks"))
            continue
        found = parse_use(entry.value)
        group = APP_GROUP if is_app else FILTER_GROUP
        known = factories.settings_class(group, found.name) if found.is_ours else None
        if found.is_ours and known is None:
            problems.append(_problem(section, entry, *_no_factory(found.name, factories.names(group))))
            continue
        yield Stage(section, known)


def _no_factory(name: str, known: tuple[str, ...]) -> tuple[str, str]:
    return "one of " + ", ".join(f"egg:objstore#{item}" for item in known), did_you_mean(name, known)


def _missing_section(ini: IniFile, name: str, is_app: bool) -> ConfigProblem:
    expected_section = f"{'app' if is_app else 'filter'}:{name}"
    entry = ini.entries("pipeline:main").get("pipeline")
    if entry is None:
        hint = _in_other_case("pipeline", ini.entries("pipeline:main"))
        expected = "pipeline = FILTER … APPLICATION in a section [pipeline:main], or a section [app:main]"
        return ConfigProblem(str(ini.path), "", "", "", expected, hint)
    hint = did_you_mean(expected_section, ini.sections)
    return ConfigProblem(
        _place(entry), "pipeline:main", "pipeline", name, f"a section [{expected_section}] in this file", hint
    )


def _section_problems(ini: IniFile, section: str, settings_class: type[Settings]) -> Iterator[ConfigProblem]:
    entries = {key: entry for key, entry in ini.entries(section).items() if entry.is_set or key not in ini.defaults}
    values = ini.pairs(section)
    # A `set` key overrides [DEFAULT] for this section, so it need not be a setting of this factory.
    foreign = {
        key for key in _default_names([]) - settings_class.keys().keys() if key in entries and entries[key].is_set
    }
    _, problems = settings_class.from_pairs(
        {key: values[key] for key in entries if key not in foreign}, ignore=PASTE_KEYS
    )
    for problem in problems:
        if problem.key in entries:
            yield _located(section, entries[problem.key], problem)
        elif problem.key not in ini.defaults:
            # A missing key has no line number.
            yield ConfigProblem(str(ini.path), section, problem.key, problem.value, problem.expected, problem.hint)


def _default_problems(ini: IniFile, classes: Iterable[type[Settings]]) -> Iterator[ConfigProblem]:
    """Checks [DEFAULT]. The server or one of its filters must define each key, and the value must be valid for all that
    do."""
    classes = (ServerSettings, *classes)
    known = _default_names(classes)
    wildcards = tuple(prefix for settings_class in classes for prefix in settings_class.WILDCARDS)
    values = ini.pairs(DEFAULT)
    reported = set()
    for key, entry in ini.defaults.items():
        if key not in known and not (wildcards and key.startswith(wildcards)):
            yield _located(DEFAULT, entry, SettingProblem(key, entry.value, UNKNOWN, did_you_mean(key, known)))
    for settings_class in classes:
        mine = {key: values[key] for key in ini.defaults if key in settings_class.keys()}
        for problem in settings_class.from_pairs(mine)[1]:
            # A key that is missing here may be in the section. If it is not, _section_problems() reports it.
            if problem not in reported and problem.key in ini.defaults:
                reported.add(problem)
                yield _located(DEFAULT, ini.defaults[problem.key], problem)


def _ineffective(ini: IniFile, classes: Iterable[type[Settings]]) -> Iterator[str]:
    """Yields a note for each of Swift's keys in [DEFAULT] that is accepted but has no effect."""
    known = frozenset(ServerSettings.keys()).union(*(settings_class.keys() for settings_class in classes))
    for key, entry in ini.defaults.items():
        if key in IGNORED_SWIFT_KEYS and key not in known:
            yield f"{_place(entry)}: [DEFAULT] {key} is a setting of Swift that has no effect here"


def _unused(ini: IniFile, section: str, settings_class: type[Settings]) -> Iterator[str]:
    """Yields a note for each key of another program that is accepted but has no effect."""
    known = settings_class.keys()
    for key, entry in ini.entries(section).items():
        if key in known and not known[key].metadata["is_used"]:
            yield f"{_place(entry)}: [{section}] {key} is accepted but not used: {known[key].metadata['doc']}"


def _default_names(classes: Iterable[type[Settings]]) -> frozenset[str]:
    return IGNORED_SWIFT_KEYS.union(ServerSettings.keys(), *(settings_class.keys() for settings_class in classes))


def _section_names(ini: IniFile, known: Sequence[str]) -> Iterator[ConfigProblem]:
    """Reports unknown sections. `known` has the valid names in addition to PasteDeploy's."""
    for section in ini.sections:
        kind, colon, _ = section.partition(":")
        if (colon and kind in _KINDS) or section in known or section.startswith((_POLICY_SECTIONS, _WATCHER_SECTIONS)):
            continue
        hint = did_you_mean(kind, _KINDS) if colon else did_you_mean(section, (DEFAULT, *known))
        yield ConfigProblem(str(ini.path), section, "", "", "[DEFAULT], [pipeline:main], [app:…] or [filter:…]", hint)


def _in_other_case(key: str, entries: Mapping[str, IniEntry]) -> str:
    """Returns a hint if a missing key is present with different capitalization."""
    found = next((entry for name, entry in entries.items() if name.lower() == key), None)
    return f"line {found.line} has {found.key!r}; names are case-sensitive" if found is not None else ""


def _literal(ini: IniFile) -> Iterator[str]:
    """Yields a note for each value with quotation marks, and each secret with what looks like a comment."""
    for section, entries in {DEFAULT: ini.defaults, **ini.sections}.items():
        for entry in entries.values():
            mark = re.search(r"\s([#;])", entry.value)
            what = "its quotation marks" if is_quoted(entry.value) else f"the text after {mark[1]}" if mark else ""
            if what:
                yield f"{_place(entry)}: [{section}] {entry.key}: the value includes {what}"


def _shadow_note(section: str, ignored: IniEntry, winner: IniEntry) -> str:
    return (
        f"{_place(ignored)}: [{section}] {ignored.key} has no effect, because [DEFAULT] has it too "
        f"(line {winner.line}): write `set {ignored.key} = …`"
    )


def _located(section: str, entry: IniEntry, problem: SettingProblem) -> ConfigProblem:
    value = "***" if problem.expected == UNKNOWN and holds_secrets(section) else problem.value
    return ConfigProblem(_place(entry), section, problem.key, value, problem.expected, problem.hint)


def _problem(section: str, entry: IniEntry, expected: str, hint: str) -> ConfigProblem:
    return ConfigProblem(_place(entry), section, entry.key, entry.value, expected, hint)


def _place(entry: IniEntry) -> str:
    return f"{entry.file}:{entry.line}"
