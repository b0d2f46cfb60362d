"""Settings that commands take from environment variables: secrets, and any option as OBJSTORE_<OPTION>."""

import argparse
import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from objstore.cli.parsing import parse_arguments
from objstore.cli.terminal import USAGE, CommandError
from objstore.core.text_files import TextEncodingError, decoded

_SECRET_FILE_BYTES_MAX = 64 * 1024
_TRUTH = dict.fromkeys(("1", "true", "yes", "on"), True) | dict.fromkeys(("0", "false", "no", "off"), False)
OF_SERVICE = r"(.*_)?(SERVICE_(HOST|PORT).*|PORT_\d+_(TCP|UDP|SCTP).*)"
"""The rest of the name of a variable that Kubernetes sets for a service."""
_SERVICE_LINK = re.compile(r"(tcp|udp|sctp)://\S+:\d+")
"""Kubernetes and Docker set NAME_PORT to such a value for every service, and a service may well be named objstore."""


def secret(environ: Mapping[str, str], name: str) -> str | None:
    """Returns the variable `name`, or the content of the file that `name`_FILE names, or None if neither is set.

    An empty variable counts as unset, as compose files produce it. White space around a file's content is removed.
    Raises CommandError if both are set, or if the file is unreadable or empty.
    """
    value, path = environ.get(name), environ.get(f"{name}_FILE")
    if not path:
        return value or None
    if value:
        raise CommandError(f"{name} and {name}_FILE are both set; unset one of them")
    where = f"{name}_FILE names {path}"
    if not (text := file_text(path, where).strip()):
        raise CommandError(f"{where}, which is empty")
    return text


def file_text(path: str, where: str) -> str:
    """Returns the content of a small file that a variable names. Raises CommandError, which begins with `where`."""
    try:
        with open(path, "rb") as file:
            data = file.read(_SECRET_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise CommandError(f"{where}, which cannot be read ({error.strerror})") from None
    if len(data) > _SECRET_FILE_BYTES_MAX:
        raise CommandError(f"{where}, which is larger than 64 KiB; the file must contain only the secret")
    try:
        return decoded(data)
    except TextEncodingError as error:
        raise CommandError(f"{where}: {error}") from None


def parse_with_variables(
    parser: argparse.ArgumentParser, argv: Sequence[str], environ: Mapping[str, str]
) -> argparse.Namespace:
    """Parses a command line, and takes each option that it lacks from the variable OBJSTORE_<OPTION>.

    The result has two further attributes, which are sets of the options' `dest` names:
    given: The options that have a value from a flag or a variable, as opposed to their default.
    in_environment: The options whose variable is set, even if a flag overrides it.

    Raises CommandError if a variable is invalid, and exits with code 2 if the command line is.
    """
    arguments = parse_arguments(parser, argv)
    # argparse has no public way to list its options.
    options = [action for action in parser._actions if action.option_strings and action.dest not in ("help", "cluster")]
    flags = _given_as_flags(parser, options, argv)
    arguments.given, arguments.in_environment = set(flags), set()
    for action in options:
        name, text = _variable(action, environ)
        if not text:
            continue
        arguments.in_environment.add(action.dest)
        rivals = _rivals(parser, action)
        if action.dest in flags or rivals & flags:
            continue
        try:
            refuse_comment(text)
            occurrences = _occurrences(action, text)
            if occurrences and rivals & arguments.given:
                raise ValueError(f"cannot be combined with OBJSTORE_{min(rivals & arguments.given).upper()}")
            for values in occurrences:
                action(parser, arguments, values, action.option_strings[-1])
                arguments.given.add(action.dest)
        except (ValueError, argparse.ArgumentTypeError, argparse.ArgumentError) as error:
            raise CommandError(f"{name}={text!r:.200}: {error}", code=USAGE) from None
    return arguments


def value_of(environ: Mapping[str, str], name: str) -> str:
    """Returns a variable without the white space and quotes that env files leave around it, or "" if it is unset."""
    text = environ.get(name, "").strip()
    if len(text) >= 2 and text[0] == text[-1] and text[0] in "\"'" and text[0] not in text[1:-1]:
        return text[1:-1].strip()
    return text


def refuse_comment(text: str) -> None:
    """Raises ValueError if a variable has a comment. Docker and systemd leave those of their env files in the value."""
    if mark := re.search(r"(?<=\s)[#;]|[#;](?=\s)|^[#;]$", text):
        raise ValueError(f"the {mark[0]} looks like the beginning of a comment; put comments on lines of their own")


def option_value(environ: Mapping[str, str], name: str) -> str:
    """Returns the variable of an option as value_of() does, or "" if it holds the address of a Kubernetes service."""
    text = value_of(environ, name)
    return "" if _SERVICE_LINK.fullmatch(text) else text


def minio_variables(environ: Mapping[str, str]) -> list[str]:
    """Returns the names of the MINIO_* variables that ask for something.

    That excludes those that Kubernetes sets for a service named minio, and the one that turns off the check for
    updates, because objstore has none.
    """
    return [
        name
        for name, value in sorted(environ.items())
        if name.startswith("MINIO_") and value.strip() and (name, value) != ("MINIO_UPDATE", "off")
        if not re.fullmatch(f"MINIO_{OF_SERVICE}", name) and not (name.endswith("_PORT") and "://" in value)
    ]


def _given_as_flags(parser: argparse.ArgumentParser, options: list[argparse.Action], argv: Sequence[str]) -> set[str]:
    """Parses the command line again without defaults, since a flag that repeats the default also overrides."""
    defaults = [action.default for action in options]
    try:
        for action in options:
            action.default = argparse.SUPPRESS
        return vars(parse_arguments(parser, argv)).keys() & {action.dest for action in options}
    finally:
        for action, default in zip(options, defaults, strict=True):
            action.default = default


def _variable(action: argparse.Action, environ: Mapping[str, str]) -> tuple[str, str]:
    """Returns the name and the value of the option's variable, or two empty strings."""
    for flag in action.option_strings:
        name = "OBJSTORE_" + flag.removeprefix("--").replace("-", "_").upper()
        if text := option_value(environ, name):
            return name, text
    return "", ""


def _rivals(parser: argparse.ArgumentParser, action: argparse.Action) -> set[str]:
    """Returns the options that exclude this one."""
    groups = (group._group_actions for group in parser._mutually_exclusive_groups)
    return {other.dest for members in groups if action in members for other in members if other is not action}


def _occurrences(action: argparse.Action, text: str) -> list[Any]:
    """Returns what argparse would pass to the action, for each use of the flag that the variable stands for."""
    if action.nargs == 0:
        if text.lower() not in _TRUTH:
            raise ValueError("expected true or false")
        return [[]] if _TRUTH[text.lower()] else []
    if action.nargs == "?" and text.lower() in _TRUTH:
        return [action.const] if _TRUTH[text.lower()] else []
    if action.nargs in ("+", "*"):
        return [[_converted(action, item) for item in _items(text)]]
    is_repeatable = isinstance(action, argparse._AppendAction)
    return [_converted(action, item) for item in (_items(text) if is_repeatable else [text])]


def _items(text: str) -> list[str]:
    """Splits a list at commas or, if it has none, into words as a shell would."""
    items = [item.strip() for item in text.split(",") if item.strip()] if "," in text else shlex.split(text)
    if not items:
        raise ValueError("expected values separated by commas")
    return items


def _converted(action: argparse.Action, text: str) -> Any:
    if action.choices is not None and text.lower() in action.choices:
        text = text.lower()
    try:
        value = action.type(text) if callable(action.type) else text
    except ValueError:
        number = {int: "a whole number", float: "a number"}.get(action.type) if isinstance(action.type, type) else None
        raise ValueError(f"expected {number or f'a valid value of {action.option_strings[0]}'}") from None
    if action.choices is not None and value not in action.choices:
        raise ValueError(f"expected one of {', '.join(map(str, action.choices))}")
    return value
