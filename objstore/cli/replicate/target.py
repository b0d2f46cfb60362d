"""objstore replicate target ACTION [NAME [STORE]]: the operator's command for the targets of replication."""

import argparse
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from objstore.admin.buckets.replication import JsonObject, target_request
from objstore.cli.importing.source import source_of
from objstore.cli.login import add_arguments as add_login
from objstore.cli.login import environment
from objstore.cli.objects.remote import as_operator, printable, with_account
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.login import ExistingToken, KeystoneV3, PasswordV1
from objstore.core.account_names import full_account, short_account
from objstore.core.bucket_replication.targets import S3, SWIFT
from objstore.core.sizes import describe_size, parse_size

EXAMPLE = """\
example:
  objstore replicate target add backup https://backup.example.com:9000 --bandwidth 50M
  objstore replicate target add cloud aws:archive --allow photos
  objstore replicate target set backup mc:backup       renew the credentials
  objstore replicate target list

STORE and its variables are those of objstore import, with TARGET for SOURCE, as in OBJSTORE_TARGET_SECRET_KEY.
The accounts of a target can write wherever its credentials can. By default, only the login's account may use it.
Only an operator may manage targets. With --cluster and without --user, the command logs in as one.
"""
TARGET_OPTIONS = ("bandwidth", "target_cacert", "plaintext")
_VARIABLES = "OBJSTORE_TARGET_"
_FILE_BYTES_MAX = 64 << 10


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("add", "list", "set", "remove"))
    parser.add_argument("name", nargs="?", metavar="NAME")
    parser.add_argument("store", nargs="?", metavar="STORE", help="URL, mc:ALIAS, aws:PROFILE or swift:[AUTH_URL]")
    parser.add_argument("--allow", metavar="ACCOUNT", action="append", help="the accounts that may use it (repeatable)")
    add_target_options(parser)
    parser.add_argument("--json", action="store_true", help="print the targets as JSON")
    add_login(parser)


def add_target_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("the target").add_argument
    add("--bandwidth", metavar="SIZE", type=_rate, help="the most bytes per second from the whole cluster, or 0")
    add("--target-cacert", metavar="FILE", help="trust the certificates in this PEM file")
    add("--plaintext", action=argparse.BooleanOptionalAction, help="store encrypted objects there without encryption")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    action, has_store = arguments.action, arguments.store is not None
    has_settings = has_store or any(getattr(arguments, name) is not None for name in (*TARGET_OPTIONS, "allow"))
    usage = {"add": "NAME STORE", "list": "", "set": "NAME, with STORE or an option", "remove": "NAME"}[action]
    is_complete = has_store if action == "add" else has_settings == (action == "set")
    if (arguments.name is None) != (action == "list") or not is_complete:
        raise CommandError(f"expected: objstore replicate target {action} {usage}".strip(), code=USAGE)
    fields = {"name": arguments.name, **target_fields(arguments.store, arguments, terminal)}

    def send(account: Account) -> int:
        if arguments.allow:
            fields["accounts"] = [full_account(name, account.name) for name in arguments.allow]
        targets = target_request(account, "" if action == "list" else action, fields)
        if arguments.json:
            terminal.say(json.dumps(targets))
        elif action == "remove":
            terminal.say(f"removed the target {arguments.name}; rules that name it wait until it is added again")
        else:
            for line in [line for each in targets for line in _lines(each)] or ["there are no targets"]:
                terminal.say(printable(line))
        return OK

    return with_account(as_operator(arguments, terminal), terminal, send)


def target_fields(store: str | None, arguments: argparse.Namespace, terminal: Terminal) -> dict[str, Any]:
    """Returns the fields of a target that the command line and the variables give. Raises CommandError."""
    fields = {} if store is None else _login(store, terminal)
    if arguments.bandwidth is not None:
        fields["bytes_per_s"] = arguments.bandwidth
    if arguments.plaintext is not None:
        fields.setdefault("options", {})["plaintext"] = "yes" if arguments.plaintext else ""
    if arguments.target_cacert is not None:
        try:
            with Path(arguments.target_cacert).expanduser().open("rb") as file:
                data = file.read(_FILE_BYTES_MAX + 1)
        except OSError as error:
            raise CommandError(f"{arguments.target_cacert}: {error.strerror}", code=USAGE) from None
        if len(data) > _FILE_BYTES_MAX or b"PRIVATE KEY" in data:
            raise CommandError(f"{arguments.target_cacert}: expected at most 64 KiB, and no private key", code=USAGE)
        fields["authorities"] = data.decode("ascii", "ignore")
    return fields


def _login(store: str, terminal: Terminal) -> dict[str, Any]:
    found = source_of(store, environment(terminal), _VARIABLES)
    match found.login, found.credentials:
        case ExistingToken(url), key if key is not None and not key.session_token:
            return {"kind": S3, "endpoint": url, "access_key": key.key_id, "secret": key.secret, "region": found.region}
        case PasswordV1(url, user, secret), None:
            return {"kind": SWIFT, "endpoint": url, "access_key": user, "secret": secret}
        case KeystoneV3(url, user, secret, {"name": project, "domain": domain}, user_domain, region), None:
            names = {"project_domain": _domain(domain), "user_domain": _domain(user_domain), "project": project}
            fields = {"kind": SWIFT, "endpoint": url, "access_key": user, "secret": secret, "region": region}
            return {**fields, "options": names}
    raise CommandError("a target needs permanent credentials, and a Keystone project needs its name", code=USAGE)


def _domain(domain: JsonObject) -> str:
    if domain.get("id", "default") != "default":
        raise CommandError("a target needs the names of Keystone's domains instead of their ids", code=USAGE)
    return str(domain.get("name", "Default"))


def _rate(text: str) -> int:
    try:
        return parse_size(text.removesuffix("/s"))
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _lines(target: JsonObject) -> Iterator[str]:
    yield f"{target['name']}: {target['endpoint']} ({target['kind']}), as {target['access_key']}"
    only = f", only from {target['source_bucket']} to {target['bucket']}" if target["bucket"] else ""
    yield f"  for {', '.join(map(short_account, target['accounts']))}{only}"
    if target["bytes_per_s"]:
        yield f"  at most {describe_size(target['bytes_per_s'])}/s"
    if target["options"].get("plaintext"):
        yield "  encrypted objects are stored there without encryption"
