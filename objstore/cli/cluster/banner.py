"""The banner that `objstore up` prints when a cluster is ready: endpoints, credentials and commands to paste."""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterator, Mapping

from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.user_file import UserFile
from objstore.cli.endpoint import endpoint
from objstore.cli.s3_settings import s3_settings
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import read_server
from objstore.config.errors import ConfigError
from objstore.middleware.auth.tempauth.access import RESELLER_ADMIN
from objstore.middleware.auth.tempauth.access_keys import KeyPair
from objstore.middleware.auth.tempauth.users import User
from objstore.runtime.disk.fs import Fs
from objstore.s3.settings import S3Settings

_BUCKET = "first-bucket"
LINKS_REGION = "us-east-2"
_OLD_REGIONS = frozenset(
    {
        "ap-northeast-1", "ap-southeast-1", "ap-southeast-2", "eu-west-1", "sa-east-1", "us-east-1", "us-west-1",
        "us-west-2",
    }
)  # fmt: skip
"""In these regions boto3 and the aws CLI presign URLs with the weaker signature version 2, unless configured
otherwise."""


def banner(
    directory: ClusterDirectory,
    environ: Mapping[str, str],
    *,
    shows_key: bool,
    is_detached: bool,
    has_console: bool = True,
) -> Iterator[str]:
    """Yields the lines of the banner.

    Without shows_key they contain no secrets; the commands fetch them when they run.
    """
    command = _command(environ)
    stop = f"{command} down {shlex.quote(str(directory.root))}" if is_detached else "Ctrl-C"
    yield f"ready: {directory.root} (stop it with: {stop})"
    if not directory.has_proxy:
        return
    server = read_server(directory.proxy_conf, "proxy-server", "-")
    url = endpoint(server)
    user = first_user(directory)
    yield ""
    yield f"  endpoint   {url}"
    if has_console and directory.console_conf.exists():
        yield f"  console    {endpoint(read_server(directory.console_conf, 'console', '-'))} (for browsers)"
        yield from _operator(directory, command, shows_key=shows_key)
    if user is None:
        return
    auth = f"{url}/auth/v1.0"
    lookup = f"{command} user key {shlex.quote(str(directory.root))} {shlex.quote(user.identity)}"
    yield f"  auth URL   {auth}"
    yield f"  account    AUTH_{user.account}"
    yield f"  user       {user.identity}"
    yield f"  key        {user.key}" if shows_key else f"  key        (not a terminal; show it with: {lookup})"
    yield ""
    yield f"  {command} ls --cluster {shlex.quote(str(directory.root))}"
    yield from _lines_to_paste(auth, user, shlex.quote(user.key) if shows_key else f'"$({lookup})"')
    s3, pair = s3_settings(directory.proxy_conf), _pair_of(directory, user)
    if s3.enabled and pair is not None:
        lookup = f"{command} user secret {shlex.quote(str(directory.root))} {pair.id}"
        yield ""
        yield "  S3, at the same endpoint"
        yield f"  access key {pair.id}"
        yield f"  secret key {pair.secret}" if shows_key else f"  secret key (not a terminal; show it with: {lookup})"
        yield ""
        yield from _lines_for_s3(url, region_for(s3), pair.id, pair.secret if shows_key else f'"$({lookup})"')


def _operator(directory: ClusterDirectory, command: str, *, shows_key: bool) -> Iterator[str]:
    """Yields the line about the user who may administer the cluster in the console."""
    try:
        users = UserFile.open(directory.proxy_conf, Fs()).users()
    except ConfigError:
        return
    where = shlex.quote(str(directory.root))
    user = next((user for user in users if RESELLER_ADMIN in user.groups), None)
    if user is None:
        groups = f"--group .admin --group {RESELLER_ADMIN}"
        yield f"  operator   none yet; create one with: {command} user add {where} cluster:admin {groups}"
    elif shows_key:
        yield f"  operator   {user.identity}, key {user.key} (administers the whole cluster)"
    else:
        yield (
            f"  operator   {user.identity} (show the key with: {command} user key {where} {shlex.quote(user.identity)})"
        )


def first_user(directory: ClusterDirectory) -> User | None:
    """Returns the first user in the proxy's configuration, or None if there is no tempauth user."""
    try:
        users = UserFile.open(directory.proxy_conf, Fs()).users()
    except ConfigError:
        return None
    return users[0] if users else None


def _pair_of(directory: ClusterDirectory, user: User) -> KeyPair | None:
    """Returns a valid access key of the user, which is the default key unless that was revoked."""
    pairs = AccessKeyFile.open(directory, Fs()).pairs()
    return next((pair for pair in pairs if pair.identity == user.identity and pair.is_valid(time.time())), None)


def region_for(s3: S3Settings) -> str:
    """Returns the region to suggest to clients.

    This is the configured region, unless clients would presign with version 2 there and the proxy accepts any region.
    """
    return LINKS_REGION if s3.location in _OLD_REGIONS and not s3.check_region else s3.location


def _lines_for_s3(url: str, region: str, key_id: str, secret: str) -> Iterator[str]:
    """Yields self-contained commands.

    They pass the secret in the environment, because command lines are visible to all users.
    """
    keys = f"AWS_ACCESS_KEY_ID={key_id} AWS_SECRET_ACCESS_KEY={secret} AWS_DEFAULT_REGION={shlex.quote(region)}"
    aws = f"aws --endpoint-url {url} s3"
    yield f"  (export {keys}; {aws} mb s3://{_BUCKET}; echo hello | {aws} cp - s3://{_BUCKET}/hello.txt)"
    list_buckets = f'import boto3; print(boto3.client("s3", endpoint_url="{url}").list_buckets()["Buckets"])'
    yield f"  {keys} python3 -c '{list_buckets}'"
    rclone = {"PROVIDER": "Other", "ENDPOINT": url, "ACCESS_KEY_ID": key_id, "SECRET_ACCESS_KEY": secret}
    yield f"  {' '.join(f'RCLONE_S3_{name}={value}' for name, value in rclone.items())} rclone lsd :s3:"


def _lines_to_paste(auth: str, user: User, key: str) -> Iterator[str]:
    name = shlex.quote(user.identity)
    yield f"  curl -i -H X-Storage-User:{name} -H X-Storage-Pass:{key} {auth}"
    yield f"  swift -A {auth} -U {name} -K {key} stat"
    yield f"  rclone --swift-auth {auth} --swift-user {name} --swift-key {key} lsd :swift:"


def _command(environ: Mapping[str, str]) -> str:
    """Returns the path of the objstore command that was run, in a form that works from any directory."""
    return shlex.quote(environ.get("OBJSTORE_COMMAND", "objstore"))
