"""objstore expire: sets or clears the expiry time of an object."""

import argparse
import time
from datetime import UTC, datetime

from objstore.cli.expiry import expiry
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import not_found_message, place, printable, with_account
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.exchange import BytesBody
from objstore.client.location import RemoteLocation
from objstore.client.s3 import refusal_in
from objstore.core.wire.expiry_queue import MAX_DELETE_AT
from objstore.http.status import HTTPStatus, is_success

EXAMPLE = """\
example:
  objstore expire s3://photos/draft.jpg 7d             delete the object in seven days
  objstore expire s3://photos/draft.jpg 2027-01-31     delete it on this date (UTC)
  objstore expire s3://photos/draft.jpg never

The object's other metadata is preserved.
Exit codes: 0 success; 1 failure.
"""
_NEVER = "never"
_REFUSALS = (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=place, metavar="s3://BUCKET/KEY")
    parser.add_argument("when", metavar="WHEN", help="30m, 12h, 7d, 2027-01-31, Unix seconds; or never")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if not arguments.place.name:
        raise CommandError("expire needs s3://BUCKET/KEY", code=USAGE)
    try:
        at_s = None if arguments.when == _NEVER else expiry(arguments.when, time.time(), MAX_DELETE_AT)
    except ValueError as error:
        raise CommandError(f"{error}; or never", code=USAGE) from None
    return with_account(arguments, terminal, lambda account: _expire(account, arguments.place, at_s, terminal))


def _expire(account: Account, where: RemoteLocation, at_s: int | None, terminal: Terminal) -> int:
    # The proxy keeps the other metadata. A POST of the object would replace it by what this command had read.
    query = {"s3": "objectExpiry", "method": "PUT", "key": where.name}
    body = BytesBody(b"0" if at_s is None else b"@%d" % at_s)
    response = account.session.request("POST", f"/{where.container}", query=query, body=body, also=_REFUSALS)
    if response.status == HTTPStatus.NOT_FOUND:
        raise CommandError(not_found_message(where), code=FAILED)
    if not is_success(response.status):
        raise refusal_in(str(where), response)
    if b"<ObjectExpiry" not in response.body:
        raise CommandError("this cluster has no S3 filter; send X-Delete-At with a Swift client", code=FAILED)
    when = "does not expire" if at_s is None else f"expires at {datetime.fromtimestamp(at_s, UTC):%Y-%m-%d %H:%M} UTC"
    terminal.note(expires=at_s)
    terminal.say(printable(f"{where} {when}"))
    return OK
