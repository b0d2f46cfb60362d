"""objstore bucket ACTION [BUCKET]: creates, lists, shows, changes and removes S3 buckets.

A new setting is a row in admin/buckets/settings.py, and a new action is a row in ACTIONS.
"""

import argparse
import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from objstore.admin.buckets.public_access import remaining_access
from objstore.admin.buckets.removal import empty_bucket
from objstore.admin.buckets.settings import SETTINGS, BucketSetting
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import bucket_name, printable, with_s3
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.errors import ClientError, RequestRefused, Stopped
from objstore.client.s3 import S3Client, S3Refused
from objstore.client.transfer.workers import JobStatus
from objstore.core.segment_names import segments_container
from objstore.core.sizes import describe_size
from objstore.http.s3_documents import document

EXAMPLE = """\
example:
  objstore bucket create photos --quota 10G --versioning
  objstore bucket create backups --policy cold     use another storage policy; see: objstore policy
  objstore bucket set photos --public read         let anyone download objects; --public no ends this
  objstore bucket set photos --quota none
  objstore bucket set photos --encryption          encrypt new objects at rest
  objstore bucket set photos --lock governance:30d  protect new versions from deletion; see also: objstore lock
  objstore bucket set blog --public --website      serve it as a website; show prints the address
  objstore bucket show photos
  objstore bucket list
  objstore bucket events --help                    rules that send events to webhooks and message brokers
  objstore bucket lifecycle --help                 rules that remove old objects, versions and uploads
  objstore bucket move --help                      move a bucket to another storage policy
  objstore bucket remove photos                    remove an empty bucket; --force deletes its contents first

Creating a bucket that you already have is not an error, and applies the given settings.
Exit codes: 0 success; 1 failure.
"""
_ERRORS_SHOWN = 10
_POLICY = "x-storage-policy"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=ACTIONS)
    parser.add_argument("bucket", type=bucket_name, nargs="?", metavar="BUCKET")
    group = parser.add_argument_group("settings, for create and set")
    for setting in SETTINGS:
        group.add_argument(
            f"--{setting.name}",
            dest=setting.name,
            type=partial(_parse, setting),
            nargs="?" if setting.implied else None,
            const=setting.implied,
            default=argparse.SUPPRESS,
            metavar=setting.metavar,
            help=setting.help,
        )
    parser.add_argument("--policy", metavar="NAME", help="create: the storage policy, if not the cluster's default")
    parser.add_argument("--force", action="store_true", help="remove: first delete all objects and their versions")
    parser.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    action, given = arguments.action, _given(arguments)
    if (arguments.bucket is None) != (action == "list"):
        problem = "takes no bucket; use: objstore bucket show" if action == "list" else "needs the name of a bucket"
        raise CommandError(f"bucket {action} {problem}", code=USAGE)
    if given and action not in ("create", "set"):
        raise CommandError(f"--{given[0].name} applies only to bucket create and bucket set", code=USAGE)
    if arguments.force and action != "remove":
        raise CommandError("--force applies only to bucket remove", code=USAGE)
    if arguments.policy is not None and action != "create":
        raise CommandError("--policy applies only to bucket create", code=USAGE)
    if action == "set" and not given:
        raise CommandError(f"bucket set needs one of {', '.join(f'--{each.name}' for each in SETTINGS)}", code=USAGE)
    return with_s3(arguments, terminal, lambda s3: ACTIONS[action](s3, arguments, terminal))


def _parse(setting: BucketSetting[Any], text: str) -> object:
    try:
        return setting.parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _given(arguments: argparse.Namespace) -> list[BucketSetting[Any]]:
    return [setting for setting in SETTINGS if setting.name in arguments]


def _create(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    bucket = arguments.bucket
    existing, policy = s3.account.head(f"/{bucket}"), arguments.policy
    is_new = existing is None
    if policy and existing is not None and (found := existing.get(_POLICY, "")).lower() != policy.lower():
        raise CommandError(printable(f"the bucket {bucket} already exists with the policy {found}"), code=FAILED)
    body = document("CreateBucketConfiguration", [("LocationConstraint", f":{policy}")]) if policy else b""
    try:
        s3.request("PUT", bucket, body=body)
    except S3Refused as error:
        if error.code != "BucketAlreadyOwnedByYou":
            raise
    if not arguments.json:
        terminal.say(f"created the bucket {bucket}" if is_new else f"the bucket {bucket} already exists")
    return _set(s3, arguments, terminal)


def _set(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    bucket, given = arguments.bucket, _given(arguments)
    _headers(s3, bucket)
    for index, setting in enumerate(given):
        try:
            setting.write(s3, bucket, getattr(arguments, setting.name))
        except Stopped:
            raise
        except ClientError as error:
            left = " and ".join(f"--{each.name}" for each in given[index:])
            advice = f"the bucket exists, but {left} could not be applied; see: objstore bucket show {bucket}"
            raise CommandError(printable(str(error)), printable(advice), code=FAILED) from None
    if getattr(arguments, "public", None) == "no":
        for sentence in remaining_access(s3, bucket):
            terminal.report_problem(printable(f"{bucket}: {sentence}"))
    return _show(s3, arguments, terminal)


def _show(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    bucket = arguments.bucket
    headers = _headers(s3, bucket)
    count, size_bytes = (int(headers.get(f"x-container-{name}", "0")) for name in ("object-count", "bytes-used"))
    values = {setting.name: setting.read(s3, bucket) for setting in SETTINGS}
    policy = headers.get(_POLICY, "")
    if arguments.json:
        terminal.say(json.dumps({"name": bucket, "objects": count, "bytes": size_bytes, "policy": policy, **values}))
        return OK
    lines = {"bucket": bucket, "objects": str(count), "size": describe_size(size_bytes), "policy": policy}
    lines |= {setting.name: setting.describe(values[setting.name]) for setting in SETTINGS}
    for name, text in lines.items():
        terminal.say(printable(f"{name:{max(map(len, lines))}}  {text}"))
    return OK


def _list(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    rows: list[dict[str, Any]] = [
        {"name": each.name, "objects": each.count, "bytes": each.size_bytes} for each in s3.account.containers()
    ]
    if arguments.json:
        terminal.say(json.dumps(rows))
    elif not rows:
        terminal.say("there are no buckets; create one with: objstore bucket create NAME")
    else:
        terminal.say(f"{'OBJECTS':>10}  {'SIZE':>10}  BUCKET")
        for row in rows:
            terminal.say(f"{row['objects']:>10}  {describe_size(row['bytes']):>10}  {printable(row['name'])}")
    return OK


def _remove(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    bucket = arguments.bucket
    has_versions = "x-versions-enabled" in _headers(s3, bucket)
    deleted = _delete_contents(s3, arguments, terminal, has_versions=has_versions) if arguments.force else 0
    try:
        s3.request("DELETE", bucket)
    except S3Refused as error:
        if error.code != "BucketNotEmpty":
            raise
        if arguments.force:
            raise CommandError(printable(f"{error}; {deleted} deleted before that"), code=FAILED) from None
        advice = f"to delete its objects and their versions too, run: objstore bucket remove {bucket} --force"
        raise CommandError(printable(f"the bucket {bucket} is not empty; {advice}"), code=FAILED) from None
    result = {"name": bucket, "deleted": deleted}
    terminal.say(json.dumps(result) if arguments.json else printable(f"removed the bucket {bucket}"))
    segments = segments_container(bucket)
    with suppress(RequestRefused):
        s3.account.delete(f"/{segments}")
    if s3.account.head(f"/{segments}") is not None:
        advice = f"if no other object uses them, run: objstore rm -r {segments}"
        terminal.report_problem(printable(f"{segments} still holds segments of large files; {advice}"))
    return OK


def _delete_contents(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal, *, has_versions: bool) -> int:
    """Empties the bucket after confirmation, and returns the number of deletions."""
    shown = printable(arguments.bucket)
    if not arguments.yes:
        if not terminal.is_interactive:
            raise CommandError(f"{shown}: cannot prompt without a terminal; add --yes to delete all of it", code=USAGE)
        if not terminal.confirm(f"delete the bucket {shown}, with all its objects and their versions?"):
            raise CommandError("nothing was deleted", code=FAILED)
    deleted, errors = 0, []
    for result in empty_bucket(s3, arguments.bucket, has_versions=has_versions):
        if result.kind is JobStatus.FAILED:
            errors.append(printable(result.why))
        else:
            deleted += 1
    if errors:
        summary = f"the bucket {shown} was kept: {deleted} deleted, {len(errors)} failed before the command stopped"
        raise CommandError(*errors[:_ERRORS_SHOWN], summary, code=FAILED)
    return deleted


def _headers(s3: S3Client, bucket: str) -> Mapping[str, str]:
    """Returns the headers of a bucket in the user's own account. Raises CommandError if there is none."""
    headers = s3.account.head(f"/{bucket}")
    if headers is None:
        raise CommandError(printable(f"there is no bucket {bucket}; see: objstore bucket list"), code=FAILED)
    return headers


ACTIONS: dict[str, Callable[[S3Client, argparse.Namespace, Terminal], int]] = {
    "create": _create,
    "list": _list,
    "show": _show,
    "set": _set,
    "remove": _remove,
}
