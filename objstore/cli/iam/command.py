"""objstore iam KIND ACTION [NAME] [VALUE]: manages the identities of an account. Each action is a row in a table."""

import argparse
import json
from collections.abc import Mapping

from objstore.admin.users.iam_client import IamClient
from objstore.cli.conventions import action_named, suggestion
from objstore.cli.iam import identities, policies
from objstore.cli.iam.action import IamCommand, Outcome
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import printable, with_account
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.client.account import Account

_COMMANDS: Mapping[tuple[str, str], IamCommand] = {**identities.COMMANDS, **policies.COMMANDS}
_OPTIONS = ("policy", "group", "no_key", "external", "trust", "client_id")
_ACTIONS = "\n".join(f"  {f'{kind} {name} {each.operands}':30} {each.help}" for (kind, name), each in _COMMANDS.items())
EXAMPLE = f"""\
actions:
{_ACTIONS}

example:
  objstore iam policy set uploads uploads.json
  objstore iam user add app --policy uploads --policy AmazonS3ReadOnlyAccess
  objstore iam group add auditors --external --policy AmazonS3ReadOnlyAccess
  objstore iam role add deploy --trust trust.json --policy uploads

These identities are stored in the cluster, and `aws iam` manages the same ones. `objstore user` manages the users in
the proxy's configuration, who own accounts. To give policies to one of those, add an IAM user of that name, --no-key.
Exit codes: 0 success; 1 failure.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("kind", choices=list(dict.fromkeys(kind for kind, _ in _COMMANDS)))
    parser.add_argument("action", metavar="ACTION", help="one of the actions below")
    parser.add_argument("name", nargs="?", type=str.strip, metavar="NAME")
    parser.add_argument("value", nargs="?", type=str.strip, metavar="VALUE")
    parser.add_argument("--policy", action="append", default=[], help="add: attach this policy; may be repeated")
    parser.add_argument("--group", action="append", default=[], help="user add: join this group; may be repeated")
    parser.add_argument("--no-key", action="store_true", help="user add: do not create an access key")
    parser.add_argument(
        "--external",
        action="store_true",
        help="group add: include all users who have a group of this name in the configuration or in LDAP, or such a "
        "role in Keystone",
    )
    parser.add_argument("--trust", metavar="FILE", help="role add: the trust policy, which states who may assume it")
    parser.add_argument(
        "--client-id", action="append", default=[], help="provider add: accept tokens for this client; may be repeated"
    )
    parser.add_argument("--secrets", action="store_true", help="print a new secret even if the output is no terminal")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    command = _command_of(arguments)

    def perform(account: Account) -> int:
        _show(command.run(IamClient(account), arguments, terminal), arguments, terminal)
        return OK

    return with_account(arguments, terminal, perform)


def _command_of(arguments: argparse.Namespace) -> IamCommand:
    """Returns the action's row, after checking its operands and options. Raises CommandError."""
    kind = arguments.kind
    known = [name for each, name in _COMMANDS if each == kind]
    action = arguments.action = action_named(arguments.action, known)
    command = _COMMANDS.get((kind, action))
    if command is None:
        advice = f"choose one of {', '.join(known)}{suggestion(action, known)}"
        raise CommandError(printable(f"iam {kind} has no action {action!r}; {advice}"), code=USAGE)
    if sum(each is not None for each in (arguments.name, arguments.value)) != len(command.operands.split()):
        raise CommandError(f"usage: objstore iam {kind} {action} {command.operands}".rstrip(), code=USAGE)
    for option in _OPTIONS:
        if getattr(arguments, option) and option not in command.options:
            raise CommandError(f"--{option.replace('_', '-')} does not apply to iam {kind} {action}", code=USAGE)
    return command


def _show(outcome: Outcome, arguments: argparse.Namespace, terminal: Terminal) -> None:
    if arguments.json:
        terminal.say(json.dumps({"message": outcome} if isinstance(outcome, str) else outcome))
    elif isinstance(outcome, str):
        terminal.say(printable(outcome))
    elif isinstance(outcome, list):
        width = max((len(row["name"]) for row in outcome), default=0)
        for row in outcome:
            terminal.say(printable(f"{row['name']:{width}}  {row['arn']}"))
    else:
        width = max(map(len, outcome))
        for name, value in outcome.items():
            text = (
                ", ".join(value) if isinstance(value, list) else value if isinstance(value, str) else json.dumps(value)
            )
            terminal.say(printable(f"{name.replace('_', ' '):{width}}  {text if value else 'none'}"))
