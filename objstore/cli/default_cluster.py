"""Lets a command take its DIR from OBJSTORE_CLUSTER, even if other positional arguments follow DIR."""

from __future__ import annotations

import argparse
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from objstore.cli.environment import value_of
from objstore.cli.terminal import USAGE, CommandError
from objstore.cluster.directory import ON_DRIVE

_VARIABLE = "OBJSTORE_CLUSTER"
_CLUSTER_FILES = ("etc", "swift.conf", ON_DRIVE)


def allow_default_cluster(directory: argparse.Action, *, unless: Sequence[str] = ()) -> None:
    """Marks a positional argument as DIR. `unless` has the `dest` of each option that is an alternative to it."""
    directory.help = f"{directory.help} (default: ${_VARIABLE})"
    vars(directory)["alternatives"] = unless


def use_default_cluster(parser: argparse.ArgumentParser, argv: Sequence[str], environ: Mapping[str, str]) -> None:
    """Replaces the parser's DIR by the variable's value, unless the command line names a cluster in its place.

    Raises CommandError if the command cannot use that value.
    """
    text = value_of(environ, _VARIABLE)
    # argparse has no public way to list or remove arguments.
    positionals = [action for action in parser._actions if not action.option_strings]
    directory = next((action for action in positionals if "alternatives" in vars(action)), None)
    if not text or directory is None:
        return
    options, words = _options_and_words(parser, argv)
    words = words[positionals.index(directory) :]
    if options & {"help", *vars(directory)["alternatives"]} or (words and _names_cluster(words[0])):
        return
    assert callable(directory.type)
    try:
        parser.set_defaults(**{directory.dest: directory.type(text)})
    except argparse.ArgumentTypeError as error:
        raise CommandError(f"{_VARIABLE}={error}", code=USAGE) from None
    parser._actions.remove(directory)
    for group in parser._action_groups:
        group._group_actions[:] = [action for action in group._group_actions if action is not directory]


def _options_and_words(parser: argparse.ArgumentParser, argv: Sequence[str]) -> tuple[set[str], list[str]]:
    """Returns the `dest` of each option on the command line, and the positional arguments."""
    usage = parser.format_usage().removeprefix("usage: ").replace("%", "%%")
    probe = argparse.ArgumentParser(parser.prog, usage, add_help=False, argument_default=argparse.SUPPRESS)
    for action in (action for action in parser._actions if action.option_strings):
        if action.nargs == 0:
            probe.add_argument(*action.option_strings, dest=action.dest, action="store_true")
        else:
            probe.add_argument(*action.option_strings, dest=action.dest, nargs=action.nargs)
    options, rest = probe.parse_known_args(list(argv))
    return set(vars(options)), [word for word in rest if not word.startswith("-")]


def _names_cluster(word: str) -> bool:
    """Returns whether a word is an address or a path, as opposed to the name of a node, a user or a setting."""
    is_path = word.startswith((".", "~", "/", "http://", "https://")) or word.endswith((".conf", ".conf.d"))
    is_relative_path = "/" in word and not {"=", ":"} & set(word)
    return is_path or is_relative_path or any(os.path.exists(Path(word, name)) for name in _CLUSTER_FILES)
