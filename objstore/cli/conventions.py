"""The conventions that all commands of `objstore` share. They are added to the arguments that a command declares.

    the command declares                    the user gets
    the argument `directory`                --cluster DIR (default_cluster.py)
    the argument `action` with choices      add and create, remove and delete
    an argument for a bucket or a path      an optional s3:// before it
    an option of _ALIASES                   its other spelling
    no --json                               --json, with the command's text in an object (terminal.py)

Help and completion show one spelling of each thing. tests/unit/cli/test_conventions.py checks every command.
"""

import argparse
import copy
from collections.abc import Callable, Collection, Iterable
from functools import partial, update_wrapper
from types import ModuleType
from typing import Any, NoReturn
lazy import difflib

from objstore.cli.commands import Command, separate_actions
from objstore.cli.default_cluster import add_cluster_option
from objstore.client.location import S3_SCHEME

_STARTING = frozenset({"up", "init", "down"})
"""The commands that start or stop a cluster, whose help shows DIR."""
_OWN_HELP = frozenset({"ls"})
"""The commands in which -h has another meaning. They offer only --help."""
_ALIASES = {"--dry-run": "--plan", "--remove": "--delete", "--dir": "--cluster"}
_SYNONYMS = {
    "add": ("create", "set"),
    "create": ("add", "set"),
    "remove": ("delete", "revoke"),
    "delete": ("remove", "revoke"),
}
"""The verbs that stand in for a verb that a command lacks, by preference."""
_WRAPPED = "wraps_text"


class CommandParser(argparse.ArgumentParser):
    """A parser that suggests the nearest option or choice after a typo."""

    def error(self, message: str) -> NoReturn:
        if message.startswith("unrecognized arguments: "):
            flags = [flag for action in shown_actions(self) for flag in action.option_strings]
            word = next((word for word in message.split() if word.startswith("--")), "")
            message += suggestion(word.partition("=")[0], flags)
        super().error(message)

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        try:
            super()._check_value(action, value)
        except argparse.ArgumentError as error:
            more = separate_actions(self.prog.partition(" ")[2]) if action.dest == "action" else []
            hint = suggestion(value, [*(action.choices or ()), *more]) if isinstance(value, str) else ""
            raise argparse.ArgumentError(action, error.message + hint) from None


def parser_of(command: Command, module: ModuleType) -> CommandParser:
    """Returns the parser of a command, with the arguments of its module and the conventions."""
    parser = CommandParser(
        prog=f"objstore {command.name}",
        description=command.summary,
        epilog=module.EXAMPLE,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        add_help=command.name not in _OWN_HELP,
    )
    module.add_arguments(parser)
    # argparse has no public way to list or copy arguments.
    for action in list(parser._actions):
        if action.dest == "directory":
            add_cluster_option(parser, action, shows_directory=command.name in _STARTING)
        elif action.dest == "action" and action.choices:
            action.type = partial(action_named, actions=list(action.choices))
        elif action.dest == "bucket" or "BUCKET" in str(action.metavar):
            action.type = _without_scheme(action.type if callable(action.type) else str)
        for flag in _ALIASES.keys() & action.option_strings:
            alias = copy.copy(action)
            alias.option_strings, alias.help = [_ALIASES[flag]], argparse.SUPPRESS
            parser._add_action(alias)
    if "--json" not in parser._option_string_actions:
        parser.add_argument("--json", dest=_WRAPPED, action="store_true", help="print the result as JSON")
    return parser


def take_json_option(command: Command, arguments: argparse.Namespace) -> bool:
    """Returns whether the command's text must be wrapped in JSON. If so, the command itself does not see --json."""
    if vars(arguments).get("action") in command.text_actions and arguments.json:
        arguments.json = False
        return True
    return bool(vars(arguments).pop(_WRAPPED, False))


def action_named(word: str, actions: Collection[str]) -> str:
    """Returns the action that a word stands for, such as add-key for create-key, or else the word."""
    verb, dash, noun = word.partition("-")
    # `set` adds something only where it can also be removed.
    verbs = [each for each in _SYNONYMS.get(verb, ()) if each != "set" or "remove" in actions]
    return next((name for name in (word, *(each + dash + noun for each in verbs)) if name in actions), word)


def shown_actions(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    """Returns the arguments and options of a parser, without the silent aliases."""
    return [action for action in parser._actions if action.help != argparse.SUPPRESS]


def suggestion(word: str, known: Iterable[str]) -> str:
    """Returns "; did you mean X?" with the known word that is nearest to a mistyped one, or ""."""
    by_text = {each.lstrip("-"): each for each in known}
    near = difflib.get_close_matches(word.lstrip("-").lower(), by_text, 1)
    return "".join(f"; did you mean {by_text[each]}?" for each in near)


def _without_scheme(parse: Callable[[str], Any]) -> Callable[[str], Any]:
    def convert(text: str) -> Any:
        path = text.removeprefix(S3_SCHEME)
        is_bucket = path != text and "/" not in path.removesuffix("/")
        return parse(path.removesuffix("/") if is_bucket else path)

    # argparse names the function in its message about an invalid value.
    return update_wrapper(convert, parse, updated=())
