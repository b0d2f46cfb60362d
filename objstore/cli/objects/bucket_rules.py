"""What the commands for the rules of a bucket share: `objstore bucket lifecycle` and `objstore bucket events`."""

import argparse
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, USAGE, CommandError, Terminal
from objstore.client.s3 import S3Client


class NamedRule(Protocol):
    @property
    def id(self) -> str: ...


@dataclass(frozen=True, slots=True)
class RuleActions[Rule: NamedRule]:
    """The actions that change one kind of rules. Each shows the rules afterwards, and returns the exit code.

    command: The word after `objstore bucket`.
    clear: Removes all rules without reading them, since they may be unreadable.
    """

    command: str
    edit: Callable[[S3Client, str, Callable[[Sequence[Rule]], Sequence[Rule]]], None]
    clear: Callable[[S3Client, str], object]
    show: Callable[[S3Client, argparse.Namespace, Terminal], int]

    def put(self, rule: Rule, s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
        """Adds a rule, or replaces the one with the same id."""
        self.edit(s3, arguments.bucket, lambda rules: list({each.id: each for each in (*rules, rule)}.values()))
        return self.show(s3, arguments, terminal)

    def remove(self, s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
        """Removes the rule that --id names, or all rules."""
        has_found = False

        def kept(rules: Sequence[Rule]) -> Sequence[Rule]:
            nonlocal has_found  # A repeated attempt may follow one that succeeded without a response.
            has_found |= any(rule.id == arguments.id for rule in rules)
            if not has_found:
                advice = f"see: objstore bucket {self.command} show {arguments.bucket}"
                raise CommandError(printable(f"there is no rule {arguments.id!r}; {advice}"), code=FAILED)
            return [rule for rule in rules if rule.id != arguments.id]

        if arguments.all:
            self.clear(s3, arguments.bucket)
        else:
            self.edit(s3, arguments.bucket, kept)
        return self.show(s3, arguments, terminal)


def check_options(arguments: argparse.Namespace, actions_of_option: Mapping[str, Sequence[str]]) -> None:
    """Raises CommandError if an option does not apply to the action, or if `remove` does not say what to remove."""
    for name, actions in actions_of_option.items():
        if getattr(arguments, name) is not None and arguments.action not in actions:
            raise CommandError(f"--{name.replace('_', '-')} applies only to {' and '.join(actions)}", code=USAGE)
    if arguments.action == "remove" and (arguments.id is None) == (arguments.all is None):
        raise CommandError("remove needs either --id ID or --all", code=USAGE)
