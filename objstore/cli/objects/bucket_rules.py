"""What the commands for the rules of a bucket share: `objstore bucket lifecycle` and `objstore bucket events`."""

from __future__ import annotations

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
    """

    command: str
    read: Callable[[S3Client, str], Sequence[Rule]]
    write: Callable[[S3Client, str, Sequence[Rule]], None]
    show: Callable[[S3Client, argparse.Namespace, Terminal], int]

    def put(self, rule: Rule, s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
        """Adds a rule, or replaces the one with the same id."""
        by_id = {each.id: each for each in (*self.read(s3, arguments.bucket), rule)}
        self.write(s3, arguments.bucket, list(by_id.values()))
        return self.show(s3, arguments, terminal)

    def remove(self, s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
        """Removes the rule that --id names, or all rules."""
        rules = [] if arguments.all else self.read(s3, arguments.bucket)
        kept = [rule for rule in rules if rule.id != arguments.id]
        if not arguments.all and len(kept) == len(rules):
            advice = f"see: objstore bucket {self.command} show {arguments.bucket}"
            raise CommandError(printable(f"there is no rule {arguments.id!r}; {advice}"), code=FAILED)
        self.write(s3, arguments.bucket, kept)
        return self.show(s3, arguments, terminal)


def check_options(arguments: argparse.Namespace, actions_of_option: Mapping[str, Sequence[str]]) -> None:
    """Raises CommandError if an option does not apply to the action, or if `remove` does not say what to remove."""
    for name, actions in actions_of_option.items():
        if getattr(arguments, name) is not None and arguments.action not in actions:
            raise CommandError(f"--{name.replace('_', '-')} applies only to {' and '.join(actions)}", code=USAGE)
    if arguments.action == "remove" and (arguments.id is None) == (arguments.all is None):
        raise CommandError("remove needs either --id ID or --all", code=USAGE)
