"""objstore server DRIVE...: starts a cluster from MinIO's command line and variables, by way of `objstore up`."""

import argparse
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path

from objstore.cli.cluster import init, up
from objstore.cli.cluster.options import kms_key, log_options, owner_key
from objstore.cli.cluster.options.peers import given_secret
from objstore.cli.environment import option_value, parse_with_variables, secret
from objstore.cli.minio import (
    certs_folder,
    directory_place,
    folder_buckets,
    openid,
    ready_lines,
    settings,
    takeover,
    volumes,
)
from objstore.cli.minio.equivalents import lost_protection, warning_for
from objstore.cli.minio.redundancy import scheme_for
from objstore.cli.minio.variables import SECRETS, MinioVariables
from objstore.cli.minio.volumes import MinioVolumes
from objstore.cli.terminal import USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.policies.guarantees import scheme_text
from objstore.cluster.recovery.kms_key import store_kms_key
from objstore.core.policy import ErasureScheme
from objstore.runtime.config.server import ROLE_PORTS
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import current
from objstore.storage.erasure.library import unavailable_reason

EXAMPLE = """\
example:
  objstore server /data --console-address :9001
  objstore server /mnt/d{1...4}                  erasure coding, with MinIO's parity for that many drives
  objstore server http://node{1...4}/data        on each of four machines, with the same root keys

MINIO_ROOT_USER and MINIO_ROOT_PASSWORD set the root keys, and every later start then needs them too. Without them, a
new store generates its keys, which objstore env shows.

The command runs objstore up in the foreground with MinIO's defaults. The drives alone are enough for the next start,
so they reveal the cluster's secrets unless MINIO_KMS_SECRET_KEY seals them or --dir is given. Other commands accept a
drive as DIR. The command reads MinIO's common variables and those of objstore up, and warns of every other MINIO_*
variable. A start that omits a variable keeps the protection that it gave. Each new folder on a drive becomes a bucket.
Flags may also precede the word server, and a link to objstore named minio runs this command.

On drives with MinIO's data, set OBJSTORE_IMPORT_MINIO=true. The first start then copies the data into a hidden folder
on each drive before it serves, and leaves MinIO's files unchanged. The value partial accepts that something cannot be
copied, and continue tries those items again. Without space for a copy, the value move removes MinIO's files of each key
once its copy is verified, which ends the way back to MinIO; move-partial combines both.
"""
_PORT, _CONSOLE_PORT, _EVERYWHERE = 9000, 9001, "0.0.0.0"
_ACCESS_KEY, _SECRET_KEY = owner_key.VARIABLES[0]
_REFUSED = {
    "--ftp": "objstore has no FTP server",
    "--sftp": "objstore has no SFTP server",
    "--config": "give the drives and the addresses on the command line instead",
    "--interface": "give the interface's address with --address instead",
}
_IGNORED_SWITCHES = ("--no-compat", "--log-compress")
_IGNORED = (
    "--shutdown-timeout", "--idle-timeout", "--read-header-timeout", "--conn-user-timeout", "--dns-cache-ttl",
    "--max-idle-conns-per-host", "--memlimit", "--crossdomain-xml", "--send-buf-size", "--recv-buf-size", "--log-dir",
    "--log-size", "--log-prefix",
)  # fmt: skip
"""The flags that only tune MinIO. Each one gets a warning."""

Warn = Callable[[str], None]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.allow_abbrev = False
    add = parser.add_argument
    add("volumes", nargs="*", metavar="DRIVE", help="a path, or http://HOST/PATH (default: $MINIO_VOLUMES)")
    add("--address", default="", metavar="[HOST]:PORT", help=f"address of the API (default: :{_PORT})")
    add(
        "--console-address",
        default="",
        metavar="[HOST]:PORT",
        help=f"address of the console (default: :{_CONSOLE_PORT})",
    )
    add(
        "--certs-dir",
        "-S",
        metavar="FOLDER",
        help="serve HTTPS with public.crt and private.key, also those in subfolders, and trust the authorities in CAs "
        "(default: ~/.minio/certs)",
    )
    add("--quiet", action="store_true", help="do not print the endpoints and keys after the start")
    add("--anonymous", action="store_true", help="print no keys, and never log requests; errors may still name objects")
    add("--json", action="store_true", help="log one JSON object per line")
    add("--dir", type=Path, metavar="DIR", help="keep the cluster's directory, and so its secrets, only here")
    add("--compat", action="store_true", help="accepted for older scripts; it has no effect")
    for flag in _IGNORED_SWITCHES:
        add(flag, action="store_const", const="", help=argparse.SUPPRESS)
    for flag in (*_REFUSED, *_IGNORED, "--config-dir"):
        add(flag, *["-C"] * (flag == "--config-dir"), help=argparse.SUPPRESS)


def settle_directory(arguments: argparse.Namespace, environ: Mapping[str, str]) -> None:
    """Sets `directory` to --dir, or to a drive that stands for an existing cluster. Raises CommandError."""
    given = _volumes(arguments, MinioVariables.load(environ))
    drives = [drive for of_host in given.drives.values() for drive in of_host]
    in_use = (drive for drive, _ in directory_place.linked_directories(drives))
    arguments.directory = arguments.dir or next(in_use, drives[0])


def _volumes(arguments: argparse.Namespace, variables: MinioVariables) -> MinioVolumes:
    from_variable = variables.text("MINIO_VOLUMES").split()
    return volumes.parse_volumes(arguments.volumes or from_variable)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    for flag, reason in _REFUSED.items():
        if getattr(arguments, flag[2:]) is not None:
            raise CommandError(f"{flag} is not supported: {reason}", code=USAGE)
    if arguments.json:
        terminal = log_options.with_json_problems(terminal)
    variables, warn = MinioVariables.load(terminal.environ, terminal.report_problem), terminal.report_problem
    if problem := lost_protection(variables):
        raise CommandError(problem, code=USAGE)
    for flag in (*_IGNORED_SWITCHES, *_IGNORED):
        if getattr(arguments, flag[2:].replace("-", "_")) is not None:
            warn(f"warning: {flag} has no effect; objstore config get --all lists objstore's settings")
    given = _volumes(arguments, variables)
    named = given.own_drives(option_value(terminal.environ, "OBJSTORE_PEER_NAME"))
    drives, pending_import = takeover.plan(named, terminal, has_peers=bool(given.peers))

    # The translation of each option of `up` is its variable, which also applies to an existing cluster.
    environ = {"OBJSTORE_LOG": "stdout", **{name: value for name, value in terminal.environ.items() if value}}
    environ |= {kms_key.VARIABLE: variables.exact(kms_key.VARIABLE), f"{kms_key.VARIABLE}_FILE": ""}
    environ |= _keys(variables, environ, warn, has_peers=bool(given.peers), takes_over=pending_import is not None)
    sealing_key = kms_key.given_key(environ)
    place = None if arguments.dir else directory_place.place_for(drives, environ)
    directory = place.directory if place else ClusterDirectory.named(arguments.dir)
    if place and place.recovery_key and not secret(environ, kms_key.RECOVERY_VARIABLE):
        environ[kms_key.RECOVERY_VARIABLE] = place.recovery_key
    addresses, stated_addresses = _addresses(arguments, variables, environ, given.port)
    environ |= addresses
    declaration = settings.declaration_of(variables)
    declaration.dual_stack_roles.add("proxy-server")
    # MinIO takes 0.0.0.0 and [::] literally for its console, but not for its API.
    if not (arguments.console_address or variables.text("MINIO_CONSOLE_ADDRESS")).rpartition(":")[0].strip("\"' "):
        declaration.dual_stack_roles.add("console")
    environ |= certs_folder.use(arguments, variables, environ, declaration, warn)
    environ |= _cluster(variables, given, environ, warn)
    environ |= {"OBJSTORE_QUIET": "true"} if arguments.quiet else {}
    environ |= {"OBJSTORE_LOG_FORMAT": "json"} if arguments.json else {}
    if not variables.is_on("MINIO_BROWSER", True):
        environ["OBJSTORE_NO_CONSOLE"] = "true"
    elif variables.text("MINIO_BROWSER"):
        environ.setdefault("OBJSTORE_NO_CONSOLE", "false")
    parser = argparse.ArgumentParser(prog="objstore up")
    up.add_arguments(parser)
    options = parse_with_variables(parser, [str(directory.root), "--drives", *map(str, drives)], environ)
    options.replaces_minio, options.stated_addresses = True, stated_addresses

    def announce() -> None:
        ready_lines.announce(
            directory,
            terminal.stderr,
            api_url=api_url,
            console_url=console_url,
            has_console=not options.no_console,  # The start may have kept the console off.
            is_json=options.log_format == "json",
        )

    api_url, console_url = variables.text("MINIO_SERVER_URL"), variables.text(settings.CONSOLE_URL)
    declaration.announce = None if options.quiet else announce
    options.quiet |= arguments.anonymous
    if place:
        declaration.prepare = partial(place.record, warn)
    elif sealing_key:
        declaration.prepare = partial(store_kms_key, directory.etc, sealing_key, Fs())
    if place and not sealing_key and "encryption.encrypt" in declaration.settings:
        warn(
            f"warning: the drives also hold the key of the encrypted objects; seal it with {kms_key.VARIABLE}, or keep "
            "it on another volume with --dir"
        )
    openid.declare(variables, declaration, warn)
    declaration.steps += folder_buckets.steps(set(volumes.folder_buckets(named, warn, has_peers=bool(given.peers))))
    buckets = [*settings.default_buckets(variables, declaration), *options.buckets]
    options.buckets = tuple({each.name: each for each in buckets}.values())
    # MinIO logs no requests, so its users have no rotation for a container's log.
    levels = declaration.settings if arguments.anonymous else declaration.defaults
    levels |= {f"{role}.log_level": "warning" for role in ROLE_PORTS}
    for name in variables.unread():
        warn(warning_for(name))
    if default := option_value(terminal.environ, "OBJSTORE_CLUSTER"):
        directory_place.publish(directory, Path(default))
    terminal = replace(terminal, environ=environ)
    if pending_import is not None:
        pending_import.run(directory, options, terminal, declaration)
        current.release_memory()  # This process becomes the supervisor, and all servers inherit its heap.
    return up.run(options, terminal, declaration)


def _keys(
    variables: MinioVariables, environ: Mapping[str, str], warn: Warn, *, has_peers: bool, takes_over: bool
) -> dict[str, str]:
    """Returns the variables for the owner's keys.

    Without any, `up` generates the keys of a new cluster. Raises CommandError.
    """
    given = {name: variables.exact(name) for names in owner_key.VARIABLES[1:] for name in names}
    own = {name: value for name, value in environ.items() if name.startswith("OBJSTORE_")}
    if owner_key.lone_secret(own):
        return {}  # It can only recover an existing cluster, whose owner then keeps the keys.
    pair = owner_key.chosen_pair(own | given)
    # MinIO's image reads these two secrets of Docker without any variable.
    files = {f"{_ACCESS_KEY}_FILE": str(SECRETS / "access_key"), f"{_SECRET_KEY}_FILE": str(SECRETS / "secret_key")}
    if pair is None and all(map(presence.is_reachable, files.values())):
        pair = owner_key.chosen_pair(files)
    if pair is None:
        if has_peers and not given_secret(environ):  # The peers derive their secret from the keys.
            raise CommandError(f"several hosts need the same root keys; set {owner_key.MINIO_PAIR} on each")
        if takes_over:
            raise CommandError(
                f"MinIO's clients and users depend on its root keys; set {owner_key.MINIO_PAIR} as MinIO had them, or "
                f"to {owner_key.WELL_KNOWN_KEY} if it had none"
            )
        return {}
    if pair.secret == owner_key.WELL_KNOWN_KEY:
        warn(f"warning: the root keys are the well-known defaults; choose others in {owner_key.MINIO_PAIR}")
    return {_ACCESS_KEY: pair.id, _SECRET_KEY: pair.secret} | dict.fromkeys(files, "")


def _addresses(
    arguments: argparse.Namespace, variables: MinioVariables, environ: Mapping[str, str], url_port: int
) -> tuple[dict[str, str], dict[str, str]]:
    """Returns the variables for the addresses, and the hosts that this start states, by their option of `up`."""
    found = {
        name: option_value(environ, f"OBJSTORE_{name}") for name in ("BIND", "PORT", "CONSOLE_BIND", "CONSOLE_PORT")
    }
    # The image sets OBJSTORE_BIND to all addresses, so that value is no decision of the operator's.
    stated = {name for name in ("BIND", "CONSOLE_BIND") if found[name] not in ("", _EVERYWHERE)}
    for prefix, flag, value in (
        ("", "--address", arguments.address),
        ("CONSOLE_", "--console-address", arguments.console_address),
    ):
        variable = f"MINIO_{prefix}ADDRESS"
        fallback = variables.text(variable)
        if value or fallback:
            found[f"{prefix}BIND"], found[f"{prefix}PORT"] = _address(flag if value else variable, value or fallback)
            stated.add(f"{prefix}BIND")
    found["BIND"] = found["BIND"] or _EVERYWHERE
    found["PORT"] = found["PORT"] or str(url_port or _PORT)
    # Beside another port of the API, 9001 may belong to a second server.
    found["CONSOLE_PORT"] = found["CONSOLE_PORT"] or (str(_CONSOLE_PORT) if found["PORT"] == str(_PORT) else "")
    return {f"OBJSTORE_{name}": value for name, value in found.items()}, {name.lower(): found[name] for name in stated}


def _address(source: str, text: str) -> tuple[str, str]:
    """Returns the host and the port of [HOST]:PORT. Raises CommandError."""
    # The string form of a compose file's command may leave quotation marks.
    host, has_colon, port = text.strip("\"' ").rpartition(":")
    try:
        if has_colon and re.fullmatch("[0-9]{1,5}", port) and int(port) < 1 << 16:
            return init.host_address(host) or _EVERYWHERE, port
    except argparse.ArgumentTypeError:
        pass
    raise CommandError(f"{source} {text!r:.200}: expected HOST:PORT or :PORT, such as :{_PORT}", code=USAGE)


def _cluster(variables: MinioVariables, given: MinioVolumes, environ: Mapping[str, str], warn: Warn) -> dict[str, str]:
    """Returns the variables for the peers and for the policy of a new cluster."""
    if ignored := environ.keys() & {"OBJSTORE_PEERS", "OBJSTORE_DRIVES"}:
        warn(f"warning: the drives and the hosts of objstore server take the place of {' and '.join(sorted(ignored))}")
    found = {"OBJSTORE_PEERS": ",".join(given.peers)}
    if given.is_https:
        found["OBJSTORE_ENCRYPT_TRAFFIC"] = "true"
    if environ.keys() & {"OBJSTORE_POLICY", "OBJSTORE_REPLICAS", "OBJSTORE_DEV"}:
        return found
    text = variables.text("MINIO_STORAGE_CLASS_STANDARD")
    try:
        if text and not re.fullmatch("EC:[0-9]{1,2}", text):
            raise ValueError("expected EC: and a parity, such as EC:2")
        scheme = scheme_for([len(each) for each in given.drives.values()], int(text[3:]) if text else None)
    except ValueError as error:
        raise CommandError(f"MINIO_STORAGE_CLASS_STANDARD={text!r:.80}: {error}", code=USAGE) from None
    if isinstance(scheme, ErasureScheme) and (reason := unavailable_reason(scheme)):
        warn(f"warning: a new cluster gets replicas instead of erasure coding: {reason}")
        return found
    return found | {"OBJSTORE_POLICY": f"default:{scheme_text(scheme)}"}
