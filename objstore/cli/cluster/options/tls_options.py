"""The HTTPS options of `objstore up`, `init` and `join`.

They are stored as cert_file and key_file in the files of the proxy and the console. Later starts, and the commands that
connect to the proxy, therefore need no options.
"""

import argparse
import os
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from objstore.cli.terminal import USAGE, CommandError
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import self_signed
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.cluster.setup.ini_defaults import set_defaults
from objstore.core.errors import DomainError, LockTimeout
from objstore.runtime.config.comments import has_comment
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.server_certificate import UnusableCertificate, load_pair

_KEYS = ("cert_file", "key_file")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("HTTPS for the API and the console (saved in DIR, also for an existing cluster)")
    group.add_argument(
        "--tls-cert", metavar="FILE", type=_path, help="the certificate chain in PEM; it is reloaded when it changes"
    )
    group.add_argument("--tls-key", metavar="FILE", type=_path, help="its private key (default: in the same file)")
    group.add_argument(
        "--tls-self-signed",
        action="store_true",
        help="create and renew a certificate; clients trust DIR/etc/tls/ca.crt",
    )
    group.add_argument(
        "--tls-names",
        metavar="NAME,...",
        type=_names,
        help="host names and addresses for the self-signed certificate, besides those of this machine",
    )
    group.add_argument("--no-tls", action="store_true", help="serve plain HTTP")


def check(arguments: argparse.Namespace) -> None:
    """Checks the options before anything is created or changed. Raises CommandError."""
    if sum(map(bool, (arguments.tls_cert, arguments.tls_self_signed, arguments.no_tls))) > 1:
        raise CommandError("use only one of --tls-cert, --tls-self-signed and --no-tls", code=USAGE)
    if arguments.tls_key and not arguments.tls_cert:
        raise CommandError("--tls-key requires --tls-cert", code=USAGE)
    if arguments.tls_names and not arguments.tls_self_signed:
        raise CommandError("--tls-names requires --tls-self-signed", code=USAGE)
    if arguments.tls_cert:
        try:
            load_pair(arguments.tls_cert, arguments.tls_key or arguments.tls_cert)
        except UnusableCertificate as error:
            hint = "" if arguments.tls_key else "; if the key is in another file, add --tls-key FILE"
            raise CommandError(f"{error}{hint}") from None


def chosen_files(arguments: argparse.Namespace) -> tuple[str, str] | None:
    """Returns the cert_file and key_file of --tls-cert, which are "" for --no-tls, or None without those options."""
    if arguments.tls_cert or arguments.no_tls:
        return arguments.tls_cert or "", arguments.tls_key or arguments.tls_cert or ""
    return None


def apply(directory: ClusterDirectory, arguments: argparse.Namespace) -> None:
    """Saves the options, and renews a self-signed certificate if that is due. Raises CommandError or ConfigError."""
    if not directory.has_proxy:
        return
    files = SelfSignedFiles.in_etc(directory.etc)
    try:
        if arguments.tls_self_signed:
            _refuse_to_overwrite(files)
            self_signed.set_names(files, arguments.tls_names, Fs())
            _renew(directory, files)
            _save(directory, str(files.certificate), str(files.key))
        elif paths := chosen_files(arguments):
            _save(directory, *paths)
        else:
            # The check of the whole configuration reports an invalid file.
            with suppress(ConfigError):
                _keep_self_signed(directory, files)
    except OSError as error:
        raise CommandError(f"{error.filename}: cannot set up HTTPS ({error.strerror})") from None
    except LockTimeout as error:
        raise CommandError(f"cannot set up HTTPS: {error}") from None


def _path(text: str) -> str:
    """Returns an absolute path. Symbolic links are kept, because a renewal often changes their targets."""
    path = os.path.abspath(os.path.expanduser(text.strip())) if text.strip() else ""
    if not path.isprintable() or "%(" in path or has_comment("cert_file", path):
        raise argparse.ArgumentTypeError(
            f"{text!r}: a path with control characters, '%(', ' #' or ' ;' cannot be saved"
        )
    return path


def _names(text: str) -> list[str]:
    names = []
    for word in text.replace(",", " ").split():
        try:
            names.append(self_signed.normalized_name(word))
        except ValueError:
            raise argparse.ArgumentTypeError(
                f"{word!r}: expected a host name or an IP address, without a scheme or a port"
            ) from None
    return names


def _refuse_to_overwrite(files: SelfSignedFiles) -> None:
    if not presence.exists(files.names):
        for path in (files.certificate, files.key, files.authority, files.authority_key):
            if presence.exists(path):
                raise CommandError(f"{path} was not created by --tls-self-signed; move it away, or use --tls-cert")


def _keep_self_signed(directory: ClusterDirectory, files: SelfSignedFiles) -> None:
    if files.is_used_as(_setting(directory.proxy_conf, "cert_file")):
        _renew(directory, files)
        # A console file that was created after `init` has the absolute paths.
        if files.is_used_as(_setting(directory.console_conf, "cert_file")):
            _save(directory, str(files.certificate), str(files.key))


def _renew(directory: ClusterDirectory, files: SelfSignedFiles) -> None:
    renew = partial(self_signed.renew, files, _setting(directory.proxy_conf, "bind_ip"), datetime.now(UTC), Fs())
    # A node must start on a full disk, and without the coordinator. Its proxy and its agent try again, and log why.
    with suppress(DomainError, OSError):
        client = connect(directory) if is_multi_node(directory) else None
        renew(None if client is None or client.is_coordinator else client.request_certificates)
    if not self_signed.can_serve(files, datetime.now(UTC)):
        renew(None)


def _setting(conf: Path, key: str) -> str:
    return read_ini(conf).pairs(DEFAULT).get(key, "")


def _save(directory: ClusterDirectory, *paths: str) -> None:
    """Sets cert_file and key_file. A path inside the directory is saved relative to it, so that it can be moved."""
    for conf in (directory.proxy_conf, directory.console_conf):
        if presence.exists(conf):
            here = read_ini(conf).here
            values = [
                f"%(here)s/{os.path.relpath(path, here)}" if Path(path).is_relative_to(directory.root) else path
                for path in paths
            ]
            set_defaults(conf, dict(zip(_KEYS, values, strict=True)))
