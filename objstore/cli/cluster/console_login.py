"""Selection of the cluster that a command administers: a local directory, or the address of a console.

    objstore user list --cluster ~/cluster                            needs read and write access to the files
    objstore user list --cluster https://storage.example.com:8090     needs a cluster administrator's credentials

The user comes from --as ACCOUNT:USER or ST_USER, and the key from ST_KEY or a prompt. The Keystone and token variables
that cli/login.py reads work as well.
"""

import argparse
import getpass
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from objstore.admin.remote.client import ConsoleClient, ConsoleError
from objstore.admin.remote.errors import ConsoleRefusal
from objstore.cli.login import environment, openstack_login
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, USAGE, CommandError, Terminal
from objstore.client.connections import TlsTrust
from objstore.client.login import Login, PasswordV1

_NO_CREDENTIALS = (
    "no credentials were given; use one of:",
    "  --as ACCOUNT:USER (or ST_USER), with the key in ST_KEY",
    "  OS_AUTH_URL, OS_USERNAME, OS_PASSWORD, OS_PROJECT_NAME in the environment, for Keystone",
)


@contextmanager
def console_of(arguments: argparse.Namespace, terminal: Terminal) -> Iterator[ConsoleClient | None]:
    """Yields a client for the console, or None for a directory. Console and network errors become a CommandError."""
    if isinstance(arguments.directory, Path):
        yield None
        return
    environ = environment(terminal)
    trust = TlsTrust(arguments.cacert or environ.get("OS_CACERT", ""), arguments.insecure)
    console = ConsoleClient(arguments.directory, _login(arguments, environ, terminal), trust)
    try:
        yield console
    except (ConsoleError, ConsoleRefusal) as error:
        raise CommandError(printable(str(error)), code=FAILED) from None
    finally:
        console.close()


def _login(arguments: argparse.Namespace, environ: Mapping[str, str], terminal: Terminal) -> Callable[[str], Login]:
    """Returns the callback that ConsoleClient needs, which maps the Swift API endpoint to a Login."""
    user = arguments.login_user or environ.get("ST_USER", "")
    if user:
        key = environ.get("ST_KEY", "") or _prompt_for_key(user, terminal)
        return lambda endpoint: PasswordV1(environ.get("ST_AUTH") or f"{endpoint}/auth/v1.0", user, key)
    known = openstack_login(environ)
    if known is None:
        raise CommandError(*_NO_CREDENTIALS, code=USAGE)
    return lambda _: known


def _prompt_for_key(user: str, terminal: Terminal) -> str:
    if not terminal.is_interactive:
        raise CommandError(f"the key of {user} is missing: set ST_KEY", code=USAGE)
    return getpass.getpass(f"key of {user}: ")
