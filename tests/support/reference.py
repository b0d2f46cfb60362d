"""Generates the reference of commands and settings in doc/reference/: python -m tests.support.reference

The commands come from objstore/cli/commands.py and the scripts in pyproject.toml, and the settings from their classes.
tests/unit/test_documentation.py fails if the pages differ from this module's output.
"""

import argparse
import pkgutil
import re
import tomllib
from collections import Counter
from unittest import mock

from objstore.cli import main as cli
from objstore.cli.commands import BY_NAME, GROUPS
from objstore.cli.conventions import shown_actions
from objstore.cli.services import SERVICES
from objstore.runtime.config.cluster import HashSettings, LimitSettings, OwnSettings, PolicySettings
from objstore.runtime.config.factories import APP_GROUP, DAEMON_GROUP, FILTER_GROUP, installed
from objstore.runtime.config.filters import filters_of
from objstore.runtime.config.server import ServerSettings
from tests.support.prose import ROOT, wrapped

FOLDER = ROOT / "doc" / "reference"
COMMAND = "python -m tests.support.reference"
_SERVERS = ("proxy", "object", "container", "account")
_SHARED_BY_MIN = 3
"""An option that this many commands have, with the same description, is described only once."""
_GROUPS = {
    "[CLIENT-OPTIONS]": "[--cluster] [--auth] [--user] [--key] [--account] [--cacert] [--insecure]",
    "[CONSOLE-OPTIONS]": "[--as] [--cacert] [--insecure]",
}
"""Options that many commands have together, by the word that stands for them."""
_JSON = "print the result as JSON"
_SHORT_VALUE = re.compile(r"[^`]{1,30}")


def pages():
    """Returns the text of every generated page, by file name."""
    return {"commands.md": _page(_commands()), "settings.md": _page(_settings())}


def _page(paragraphs):
    return wrapped("\n\n".join(filter(None, paragraphs)) + "\n")


def _commands():
    yield "# Commands"
    yield f"`{COMMAND}` generates this page. The `--help` of each command adds details, examples and exit codes."
    yield "\n".join(
        f"- **{title}:** " + ", ".join(f"[{each.name}](#objstore-{each.name.replace(' ', '-')})" for each in commands)
        for title, commands in GROUPS.items()
    )
    parsers = {name: _parser(cli.main, *name.split()) for name in BY_NAME}
    uses = Counter(line for parser in parsers.values() for line in _described(parser))
    shared = [line for line, count in uses.items() if count >= _SHARED_BY_MIN]
    yield "## Shared options"
    yield "\n".join(shared)
    yield " ".join(f"`{word}` stands for `{options}`." for word, options in _GROUPS.items())
    described = set(shared)
    for title, commands in GROUPS.items():
        yield f"## {title}"
        for parser in (parsers[command.name] for command in commands):
            options = _described(parser)
            yield f"### {parser.prog}"
            yield _sentence(parser.description)
            yield _usage(parser, [action for line, action in options.items() if line in described])
            yield "\n".join(line for line in options if line not in described)
            if parser.prog == "objstore up":
                described.update(options)  # `init` and `join` repeat many of them.
    yield from _services()
    yield from _tools()


def _services():
    yield "## Servers and daemons"
    yield "`objstore-NAME CONF` runs one server or daemon from its ini file."
    for title, is_daemon in [("servers", False), ("daemons", True)]:
        names = [name for name, service in SERVICES.items() if service.is_daemon == is_daemon]
        yield f"The {title} are {', '.join(f'`{name}`' for name in names)}."
        yield "\n".join(_described(_parser(SERVICES[names[0]])))


def _tools():
    yield "## Tools"
    scripts = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["scripts"]
    names = sorted(set(scripts) - {"objstore"} - {f"objstore-{name}" for name in SERVICES})
    parsers = [_parser(pkgutil.resolve_name(scripts[name])) for name in names]
    for parser in parsers:
        yield f"`{parser.prog}`: {_sentence(parser.description)}"
        yield _usage(parser, _described(parser).values())


class _ParserBuilt(Exception):
    """Ends a command at the moment at which it would parse its arguments."""


def _parser(main, *argv):
    """Returns the parser that a command's main() builds, without running the command."""

    def stop(parser, *_, **__):
        raise _ParserBuilt(parser)

    with mock.patch.multiple(argparse.ArgumentParser, parse_known_args=stop, parse_intermixed_args=stop):
        try:
            main([*argv, "--help"], environ={})
        except _ParserBuilt as built:
            return built.args[0]
    raise AssertionError(f"{main} has no argparse parser")


def _described(parser):
    """Returns the options of a command, by the list item that describes each."""
    options = [action for action in shown_actions(parser) if action.option_strings and action.dest != "help"]
    return {f"- `{_flag(action)}`: {_help(action)}": action for action in options}


def _help(action):
    text = (action.help or "") % vars(action)
    return _JSON if action.dest == "json" and "print" in text else _escaped(text)


def _usage(parser, options):
    """Returns the command with its operands, and the names of the options that are described elsewhere."""
    operands = [_operand(action) for action in shown_actions(parser) if not action.option_strings]
    lines = [f"    {parser.prog}"]
    names = " ".join(f"[{_name(action)}]" for action in options)
    for word, group in _GROUPS.items():
        names = names.replace(group, word)
    for word in [*operands, *names.split()]:
        if len(lines[-1]) + len(word) >= 120:
            lines.append(" " * 7)
        lines[-1] += f" {word}"
    return "\n".join(lines)


def _name(action):
    if isinstance(action, argparse.BooleanOptionalAction):
        return "|".join(action.option_strings)
    return next((name for name in action.option_strings if name.startswith("--")), action.option_strings[0])


def _flag(action):
    return _name(action) if action.nargs == 0 else f"{_name(action)} {_value(action)}"


def _operand(action):
    return f"[{_value(action)}]" if action.nargs in ("?", "*") else _value(action)


def _value(action):
    if isinstance(action, argparse._SubParsersAction):
        return "COMMAND"
    value = action.metavar or ("|".join(map(str, action.choices)) if action.choices else action.dest.upper())
    return f"{value}…" if action.nargs in ("*", "+") else value


def _sentence(text):
    return f"{text[0].upper()}{_escaped(text[1:]).removesuffix('.')}."


def _escaped(text):
    return re.sub(r"[<*$]", r"\\\g<0>", text)


def _settings():
    factories = installed()
    yield "# Settings"
    yield (
        "This page lists the settings of each file and section. The linked samples describe each one, and add long "
        "defaults and the advanced settings. A default applies if the file lacks the setting; the files of a new "
        f"cluster set other values for some. `{COMMAND}` generates this page."
    )
    yield _file("swift.conf")
    yield _sections(
        {
            "swift-hash": HashSettings,
            "storage-policy:N": PolicySettings,
            "swift-constraints": LimitSettings,
            "objstore": OwnSettings,
        }
    )
    yield "## Every server's file"
    yield _sections({"DEFAULT": ServerSettings})
    seen = set()
    for server in _SERVERS:
        sections = {f"app:{server}-server": factories.settings_class(APP_GROUP, server)}
        for each in filters_of(server):
            if each.name not in seen:
                sections[f"filter:{each.title}"] = factories.settings_class(FILTER_GROUP, each.name)
                seen.add(each.name)
        for daemon in sorted(factories.names(DAEMON_GROUP)):
            if daemon.startswith(f"{server}-"):
                sections[daemon] = factories.settings_class(DAEMON_GROUP, daemon)
        yield _file(f"{server}-server.conf")
        yield _sections(sections)
    yield _file("console.conf")
    yield _sections({"app:main": factories.settings_class(APP_GROUP, "console")})


def _file(name):
    return f"## [{name}](../../etc/{name}-sample)"


def _sections(classes):
    keys = {section: ", ".join(_keys(settings)) for section, settings in classes.items() if settings}
    return "\n".join(f"- **{section}:** {text}" for section, text in keys.items() if text)


def _keys(settings):
    for name, field in settings.keys().items():
        if not field.metadata["advanced"]:
            default = field.metadata["default"]
            yield f"`{name}={default}`" if _SHORT_VALUE.fullmatch(default) else f"`{name}`"


if __name__ == "__main__":
    FOLDER.mkdir(exist_ok=True)
    for name, text in pages().items():
        (FOLDER / name).write_text(text)
