"""The options of a start that restrict who can reach a node, and that therefore outlast their variables.

DIR/etc/options.json has the value that each was last given, as in {"bind": "127.0.0.1", "no_console": true}.
"""

import argparse
import json
from collections.abc import Callable
from contextlib import suppress

from objstore.cli.terminal import CommandError
from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.disk import presence
from objstore.runtime.disk.errors import unless_full
from objstore.runtime.disk.fs import Fs

FILE_NAME = "options.json"
_EVERYWHERE = ("0.0.0.0", "::")
_NOTES = {
    "no_console": "the console stays off, as at the last start; OBJSTORE_NO_CONSOLE=false turns it on",
    "bind": "the API stays on {}, as at the last start; --address changes that",
    "console_bind": "the console stays on {}, as at the last start; --console-address changes that",
}


def apply(directory: ClusterDirectory, arguments: argparse.Namespace, say: Callable[[str], None]) -> None:
    """Records the options that this start states, and gives the others their recorded values. Raises CommandError.

    `up` stores its addresses in the servers' files. Only `objstore server` has defaults that would replace them, so it
    sets arguments.stated_addresses.
    """
    stated = {"no_console": arguments.no_console} if "no_console" in arguments.in_environment else {}
    stated |= getattr(arguments, "stated_addresses", {})
    names = _NOTES.keys() if "stated_addresses" in arguments else {"no_console"}
    path = directory.etc / FILE_NAME
    try:
        before = dict(json.loads((Fs().content(str(path)) or b"").strip() or "{}"))
        kept = {name: value for name, value in (before | stated).items() if value and value not in _EVERYWHERE}
        if kept != before:
            with unless_full():
                Fs().replace_file(str(path), json.dumps(kept).encode() + b"\n")
    except ValueError, TypeError:
        raise CommandError(f"{path}: is damaged; empty it, and set the variables that it recorded") from None
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror}") from None
    for name in sorted(names & kept.keys() - stated.keys()):
        if getattr(arguments, name) != kept[name]:
            setattr(arguments, name, kept[name])
            say(f"note: {_NOTES[name].format(kept[name])}")


def require_certificate(directory: ClusterDirectory) -> None:
    """Raises CommandError if the proxy's certificate is gone. MinIO would serve plain HTTP instead."""
    with suppress(ConfigError):  # The check of the whole configuration reports an invalid file.
        path = read_ini(directory.proxy_conf).pairs(DEFAULT).get("cert_file")
        if path and not presence.is_reachable(path):
            raise CommandError(
                f"this store serves HTTPS, but its certificate {path} is missing; put it back, or set "
                "OBJSTORE_NO_TLS=true to serve plain HTTP"
            )
