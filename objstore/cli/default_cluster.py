"""Lets a command take its cluster from --cluster or OBJSTORE_CLUSTER, or as DIR before its other arguments."""

import argparse
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from objstore.cli.environment import value_of
from objstore.cli.terminal import USAGE, CommandError
from objstore.cluster.directory import ON_DRIVE
from objstore.runtime.disk import presence

_VARIABLE = "OBJSTORE_CLUSTER"
_CLUSTER_FILES = ("etc", "swift.conf", ON_DRIVE)
_PATH_STARTS = (".", "~", "/", "http://", "https://")


def allow_default_cluster(directory: argparse.Action, *, unless: Sequence[str] = ()) -> None:
    """Marks a positional argument as DIR. `unless` has the `dest` of each option that is an alternative to it."""
    directory.help = f"{directory.help} (default: ${_VARIABLE})"
    vars(directory)["alternatives"] = unless


def add_cluster_option(parser: argparse.ArgumentParser, directory: argparse.Action, *, shows_directory: bool) -> None:
    """Adds --cluster as another way to give the positional argument DIR, and hides one of the two from the help."""
    help_ = argparse.SUPPRESS if shows_directory else directory.help
    parser.add_argument("--cluster", metavar="DIR", default=argparse.SUPPRESS, help=help_)
    if not shows_directory:
        # The metavar still appears in the message about missing arguments.
        directory.help, directory.metavar = argparse.SUPPRESS, f"--cluster (or {_VARIABLE})"


def use_default_cluster(parser: argparse.ArgumentParser, argv: Sequence[str], environ: Mapping[str, str]) -> str:
    """Replaces the parser's DIR by the value of --cluster, or by that of the variable unless DIR is given.

    Returns the advice to add if the command fails: "" unless a word that names no cluster will be taken as DIR.
    Raises CommandError if the command cannot use the value.
    """
    # argparse has no public way to list or remove arguments.
    positionals = [action for action in parser._actions if not action.option_strings]
    directory = next((action for action in positionals if action.dest == "directory"), None)
    if directory is None or "--help" in argv:
        return ""
    options, words = _options_and_words(parser, argv)
    first = "".join(words[positionals.index(directory) :][:1])
    if "help" in options:
        return ""
    if "cluster" in options:
        if first.startswith(_PATH_STARTS):
            raise CommandError(f"{first}: the cluster is already named by --cluster", code=USAGE)
        if not options["cluster"]:
            raise CommandError("--cluster is empty; expected the cluster's directory", code=USAGE)
        _replace(parser, directory, "--cluster ", options["cluster"])
        return ""
    text = value_of(environ, _VARIABLE)
    # A name that the command needs as another argument is not DIR, even if the working directory has such a cluster.
    is_needed = bool(text) and len(words) < sum(action.required for action in positionals)
    is_named = _is_path(first) or (bool(first) and not is_needed and _is_cluster(first))
    if options.keys() & {"conf", *vars(directory).get("alternatives", ())} or is_named:
        return ""
    if text:
        # A command without this mark reads the variable itself.
        if "alternatives" in vars(directory):
            _replace(parser, directory, f"{_VARIABLE}=", text)
        return ""
    is_hidden = directory.help == argparse.SUPPRESS
    return f"name the cluster with --cluster DIR, or set {_VARIABLE}" if first and is_hidden else ""


def remove_argument(parser: argparse.ArgumentParser, argument: argparse.Action) -> None:
    """Removes a positional argument from a parser."""
    parser._actions.remove(argument)
    for group in parser._action_groups:
        group._group_actions[:] = [action for action in group._group_actions if action is not argument]


def _replace(parser: argparse.ArgumentParser, directory: argparse.Action, source: str, text: str) -> None:
    assert callable(directory.type)
    try:
        value = directory.type(text)
    except argparse.ArgumentTypeError as error:
        raise CommandError(f"{source}{error}", code=USAGE) from None
    remove_argument(parser, directory)
    parser.set_defaults(**{directory.dest: value})


def _options_and_words(parser: argparse.ArgumentParser, argv: Sequence[str]) -> tuple[dict[str, Any], list[str]]:
    """Returns the unconverted value of each option on the command line by its `dest`, and the positional arguments."""
    usage = parser.format_usage().removeprefix("usage: ").replace("%", "%%")
    probe = argparse.ArgumentParser(parser.prog, usage, add_help=False, argument_default=argparse.SUPPRESS)
    for action in (action for action in parser._actions if action.option_strings):
        if action.nargs == 0:
            probe.add_argument(*action.option_strings, dest=action.dest, action="store_true")
        else:
            probe.add_argument(*action.option_strings, dest=action.dest, nargs=action.nargs)
    options, rest = probe.parse_known_args(list(argv))
    return vars(options), [word for word in rest if not word.startswith("-")]


def _is_path(word: str) -> bool:
    """Returns whether a word is an address or a path, as opposed to the name of a node, a user or a setting."""
    is_path = word.startswith(_PATH_STARTS) or word.endswith((".conf", ".conf.d"))
    is_relative_path = "/" in word and not {"=", ":"} & set(word)
    return is_path or is_relative_path


def _is_cluster(word: str) -> bool:
    return any(presence.is_reachable(Path(word, name)) for name in _CLUSTER_FILES)
