"""objstore temp-url: creates an expiring link to one object, or to all objects with a prefix.

The link is signed locally with a key of the account or the container, which the owner can read. If there is no key, the
command offers to create one.
"""

import argparse
import ipaddress
import json
import time
from datetime import UTC, datetime
from urllib.parse import unquote, urlsplit

from objstore.cli.expiry import expiry
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import place, with_account
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.location import RemoteLocation
from objstore.core.names import quoted
from objstore.core.signatures import DIGEST_BYTES
from objstore.proxy.middleware.signed.tempurl_signature import signed_query
from objstore.runtime.random_keys import random_key

EXAMPLE = """\
example:
  objstore temp-url s3://photos/2026/cat.jpg                          allow reading for one day
  objstore temp-url s3://photos/inbox/new.jpg --method PUT --expires 1h
  objstore temp-url s3://photos/2026/ --prefix --expires 7d           cover all names that start with 2026/
  objstore temp-url s3://photos/cat.jpg --ip-range 192.0.2.0/24       allow only clients in this network

Anyone who has the link can use it until it expires. Changing the key invalidates all links that were signed with it.
Exit codes: 0 the link was printed on standard output; 1 it could not be created.
"""
_METHODS = ("GET", "HEAD", "PUT", "POST", "DELETE")
_KEY = "X-Account-Meta-Temp-Url-Key"
_KEY_NAMES = ("temp-url-key", "temp-url-key-2")
_KEY_BYTES = 24


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=place, metavar="s3://BUCKET/KEY")
    parser.add_argument(
        "--method", choices=_METHODS, default="GET", help="HTTP method that the link allows (default: %(default)s)"
    )
    parser.add_argument(
        "--expires", default="1d", metavar="WHEN", help="30m, 7d, 2027-01-31, Unix seconds (default: 1d)"
    )
    parser.add_argument("--prefix", action="store_true", help="cover every object whose name starts with KEY")
    parser.add_argument("--ip-range", metavar="CIDR", type=_network, help="allow only clients in this network")
    parser.add_argument(
        "--digest", choices=sorted(DIGEST_BYTES), default="sha256", help="signature algorithm (default: %(default)s)"
    )
    parser.add_argument("--make-key", action="store_true", help="create a missing signing key without prompting")
    parser.add_argument("--json", action="store_true", help="print one JSON object: url, method, expires")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    where: RemoteLocation = arguments.place
    if not where.container or (not where.name and not arguments.prefix):
        raise CommandError("temp-url needs s3://BUCKET/KEY; for a whole bucket add --prefix", code=USAGE)
    try:
        expires = expiry(arguments.expires, time.time())
    except ValueError as error:
        raise CommandError(f"--expires {error}", code=USAGE) from None
    return with_account(arguments, terminal, lambda account: _make(account, expires, arguments, terminal))


def _make(account: Account, expires: int, arguments: argparse.Namespace, terminal: Terminal) -> int:
    where: RemoteLocation = arguments.place
    key = _key(account, where, terminal, makes=arguments.make_key)
    if arguments.method in ("GET", "HEAD") and not arguments.prefix and account.head(where.path) is None:
        terminal.report_problem(f"{where}: the object does not exist yet; the link returns 404 until it does")
    base = urlsplit(account.session.storage_url)
    # The storage URL is percent-encoded, but the signed path is not.
    path = f"{unquote(base.path)}/{where.container}/{where.name}"
    query = signed_query(
        arguments.method,
        path,
        expires,
        key,
        arguments.digest,
        prefix=where.name if arguments.prefix else None,
        ip_range=arguments.ip_range,
    )
    url = f"{base.scheme}://{base.netloc}{base.path}{quoted(f'/{where.container}/{where.name}')}?{query}"
    if arguments.json:
        terminal.say(json.dumps({"url": url, "method": arguments.method, "expires": expires}))
        return OK
    terminal.say(url)
    if terminal.stdout.isatty():
        terminal.report_problem(
            f"valid for {arguments.method} until {datetime.fromtimestamp(expires, UTC):%Y-%m-%d %H:%M} UTC"
        )
    return OK


def _key(account: Account, where: RemoteLocation, terminal: Terminal, *, makes: bool) -> str:
    """Returns the account's key, otherwise the container's, otherwise a new account key. Raises CommandError."""
    found = account.head() or {}
    for name in _KEY_NAMES:
        if found.get(f"x-account-meta-{name}"):
            return found[f"x-account-meta-{name}"]
    container = account.head(f"/{where.container}") or {}
    for name in _KEY_NAMES:
        if container.get(f"x-container-meta-{name}"):
            return container[f"x-container-meta-{name}"]
    if not makes:
        if not terminal.is_interactive:
            raise CommandError(
                "the account has no temporary URL key (or you may not read it); create one with --make-key", code=FAILED
            )
        if not terminal.confirm("the account has no temporary URL key; create one?"):
            raise CommandError("a link cannot be signed without a key", code=FAILED)
        return _key(account, where, terminal, makes=True)  # Another client may have created one during the prompt.
    key = random_key(_KEY_BYTES)
    account.post("", {_KEY: key})
    return key


def _network(text: str) -> str:
    try:
        return str(ipaddress.ip_network(text))
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
