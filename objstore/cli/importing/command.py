"""objstore import SOURCE [BUCKET...]: copies buckets from another S3 or Swift store, or from MinIO's drives."""

import argparse
from contextlib import closing
from functools import partial
from pathlib import Path

from objstore.cli.importing.display import ImportDisplay
from objstore.cli.importing.drives import DriveReader, drive_paths, root_user
from objstore.cli.importing.runs import ImportRun, check_same_names
from objstore.cli.importing.source import source_of
from objstore.cli.importing.stores import StoreReader
from objstore.cli.login import add_arguments as add_login
from objstore.cli.login import environment
from objstore.cli.objects.remote import bucket_name, with_account, with_s3
from objstore.cli.terminal import USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.connections import TlsTrust
from objstore.client.session import Session

EXAMPLE = """\
sources:
  mc:ALIAS           an alias of mc
  aws:PROFILE        a profile in ~/.aws
  https://HOST       an S3 endpoint, with OBJSTORE_SOURCE_ACCESS_KEY and OBJSTORE_SOURCE_SECRET_KEY (or ..._FILE)
  swift:AUTH_URL     a Swift account, with OBJSTORE_SOURCE_USER and OBJSTORE_SOURCE_KEY (or ..._FILE)
  swift:             a Swift account, with Keystone's variables as OBJSTORE_SOURCE_OS_AUTH_URL and so on
  /PATH[,/PATH...]   the drives of a stopped MinIO, as in /mnt/d{1...4}; MINIO_ROOT_USER names its root user

example:
  objstore import mc:old --dry-run        show how much there is to copy, and what would be refused
  objstore import mc:old                  copy all buckets and users; run it again to resume or to copy changes
  objstore import mc:old photos --follow  keep copying the changes of one bucket until Ctrl-C
  objstore import mc:old --final          after the source's clients have stopped: copy the rest and end the import
  objstore import /srv/minio --final      copy everything from MinIO's drive, which is only read

Exit codes: 0 everything was copied; 1 the import could not run; 2 usage error; 3 something was not copied.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("source", metavar="SOURCE", help="the store to copy from; see below")
    add("buckets", nargs="*", type=_names, metavar="BUCKET[=NEW]", help="the buckets to copy (default: all)")
    mode = parser.add_mutually_exclusive_group().add_argument
    mode("--dry-run", action="store_true", help="report what would be copied and refused, and change nothing")
    mode("--follow", action="store_true", help="repeat the pass until Ctrl-C")
    mode("--final", action="store_true", help="recheck everything, copy lifecycle rules and quotas, and end the import")
    add("--interval", type=partial(_number, 86_400), default=30, metavar="SECONDS", help="the pause of --follow (30)")
    add("--recheck", action="store_true", help="also compare tags, ACLs and locks, with a request for each version")
    add("--parallel", type=partial(_number, 64), default=8, metavar="N", help="the number of parallel transfers (8)")
    add("--new-times", action="store_true", help="give the copies the current time instead of the source's")
    add(
        "--identities",
        choices=("yes", "no"),
        help="copy MinIO's users and keys (default: unless BUCKET is given); for other sources, keep users "
        "in ACLs and policies",
    )
    add("--hidden-keys", type=Path, metavar="FILE", help="look up these BUCKET/KEY lines if MinIO does not list them")
    add("--state", type=Path, metavar="FILE", help="the import's state (default: in ~/.local/state/objstore)")
    add("--version-map", type=Path, metavar="FILE", help="write the old and the new id of each version to this file")
    add("--source-cacert", metavar="FILE", default="", help="trust the certificates in this PEM file for the source")
    add("--source-insecure", action="store_true", help="do not verify the source's certificate")
    add("--json", action="store_true", help="print one JSON object for each event")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    environ, paths = environment(terminal), drive_paths(arguments.source)
    source = None if paths else source_of(arguments.source, environ)
    targets = [new for _, new in dict.fromkeys(arguments.buckets)]
    if len(set(targets)) < len(targets):
        raise CommandError("two buckets cannot be imported into the same bucket", code=USAGE)
    if source and source.credentials is None and any(old != new for old, new in arguments.buckets):
        raise CommandError("a Swift container keeps its name, because manifests and symlinks refer to it", code=USAGE)
    display = ImportDisplay(terminal, is_json=arguments.json, is_dry=arguments.dry_run)
    if source is None:
        check_same_names(arguments)
        drives = DriveReader.open(arguments, display, paths, root_user(environ))
        return with_s3(arguments, terminal, ImportRun(arguments, terminal, display, drives).run_with_s3)
    with closing(Session(source.login, TlsTrust(arguments.source_cacert, arguments.source_insecure))) as session:
        command = ImportRun(arguments, terminal, display, StoreReader(arguments, display, source, Account(session)))
        if source.credentials is None:
            return with_account(arguments, terminal, command.run)
        return with_s3(arguments, terminal, command.run_with_s3)


def _names(text: str) -> tuple[str, str]:
    old, _, new = text.partition("=")
    return bucket_name(old), bucket_name(new or old)


def _number(most: int, text: str) -> int:
    if not (text.strip().isdecimal() and 1 <= int(text) <= most):
        raise argparse.ArgumentTypeError(f"{text!r}: expected a whole number from 1 to {most}")
    return int(text)
