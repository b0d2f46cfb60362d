"""objstore completion SHELL: prints the script that completes commands in a shell, and responds to that script.

The script runs `objstore` for each press of Tab, with the line in COMP_LINE. argcomplete then inspects the parser.
"""

import argparse
import importlib
from collections.abc import Mapping

import argcomplete

from objstore.cli.commands import BY_NAME, Command, command_in, separate_actions
from objstore.cli.conventions import parser_of, shown_actions
from objstore.cli.default_cluster import remove_argument
from objstore.cli.terminal import OK, Terminal

EXAMPLE = """\
example:
  objstore completion fish > ~/.config/fish/completions/objstore.fish
  eval "$(objstore completion bash)"      in ~/.bashrc
  eval "$(objstore completion zsh)"       in ~/.zshrc, after compinit

The shell completes commands, actions, options and their choices. `objstore` must be in your PATH.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("shell", choices=("bash", "zsh", "fish"))


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    terminal.say(argcomplete.shellcode(["objstore"], shell=arguments.shell))
    return OK


def complete(environ: Mapping[str, str]) -> None:
    """Sends the completions of the line to the shell, and ends the process."""
    line = environ.get("COMP_LINE", "")
    # The word at the cursor is unfinished, so it cannot select the command.
    finished = f"{line[: int(environ.get('COMP_POINT', len(line)))]}_".split()[1:-1]
    argcomplete.autocomplete(_parser_for(command_in(finished)), always_complete_options=False)


def _parser_for(command: Command | None) -> argparse.ArgumentParser:
    """Returns a parser for whole lines. It imports only the module of this command, or none."""
    if command is None:
        parser = argparse.ArgumentParser("objstore")
        parser.add_argument("--version", action="store_true", help="print the version")
        commands = parser.add_subparsers()
        for each in BY_NAME.values():
            if " " not in each.name:
                commands.add_parser(each.name, help=each.summary)
        return parser
    parser = parser_of(command, importlib.import_module(f"objstore.cli.{command.module}"))
    for action in [action for action in parser._actions if not action.option_strings]:
        if action not in shown_actions(parser):
            remove_argument(parser, action)
        elif action.dest == "action" and action.choices:
            action.choices = [*action.choices, *separate_actions(command.name)]
    for word in reversed(command.name.split()):
        inner, parser = parser, argparse.ArgumentParser(add_help=False)
        parser.add_subparsers().add_parser(word, parents=[inner], add_help=False)
    return parser
