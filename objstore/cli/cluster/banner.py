"""The banner that `objstore up` prints when a cluster is ready: endpoints, keys and a command that uploads a file.

It has at most LINES_MAX lines. `objstore env` prints the settings of particular clients.
"""

import shlex
import shutil
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from objstore.cli.cluster.credentials import all_users, main_user, pairs_of
from objstore.cli.cluster.options.initial_buckets import InitialBucket
from objstore.cli.endpoint import endpoint
from objstore.cli.s3_settings import s3_settings
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, scan_server
from objstore.proxy.middleware.auth.tempauth.access import RESELLER_ADMIN
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.proxy.middleware.auth.tempauth.users import User
from objstore.proxy.s3.settings import S3Settings
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.runtime.disk import presence

LINES_MAX = 15
_BUCKETS_WIDTH = 80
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
    buckets: Sequence[InitialBucket] = (),
) -> Iterator[str]:
    """Yields the lines of the banner.

    Without shows_key they contain no secrets; the commands fetch them when they run.
    """
    command, where = _command(environ), shlex.quote(str(directory.root))
    yield f"ready: {directory.root} (stop it with: {f'{command} down {where}' if is_detached else 'Ctrl-C'})"
    if not directory.has_proxy:
        return
    url, user = endpoint(scan_server(directory.proxy_conf, "proxy-server", PROXY_NODE)), main_user(directory)
    has_console = has_console and presence.exists(directory.console_conf)
    pairs = pairs_of(directory, user) if user and s3_settings(directory.proxy_conf).enabled else []
    yield ""
    yield f"  endpoint   {url}"
    if has_console:
        yield f"  console    {endpoint(scan_server(directory.console_conf, 'console', PROXY_NODE))} (for browsers)"
    if user is not None:
        yield from _keys(user, pairs, command, where, shows_key=shows_key)
    if has_console and not (user and RESELLER_ADMIN in user.groups and (not pairs or pairs[0].is_owners)):
        yield from _operator(all_users(directory), command, where, shows_key=shows_key)
    if buckets:
        yield f"  buckets    {_bucket_names(buckets, is_pending=presence.exists(directory.buckets_pending))}"
    with suppress(OSError, RingFileError):
        ring = load(directory.etc / "object.ring.gz")
        drives = sum(device is not None for device in ring.devices)
        if ring.replica_count == 1:
            yield "  replicas   1, so a failed drive loses its data"
        elif drives < ring.replica_count:
            yield f"  replicas   {drives} of {ring.replica_count:g} until you add drives, because each drive holds one"
    if user is None:
        return
    yield ""
    yield "Upload a file:"
    has_aws = bool(pairs) and shutil.which("aws", path=environ.get("PATH", "")) is not None
    yield f"  {_upload(command, where, url if has_aws else '', buckets)}"
    yield f"Show the settings for aws, rclone, s3cmd, mc and swift: {command} env --cluster {where}"


def banner_fields(directory: ClusterDirectory, *, shows_key: bool, has_console: bool) -> dict[str, str]:
    """Returns the addresses and keys of the banner for --json. Without shows_key they contain no secrets."""
    fields = {"directory": str(directory.root)}
    if not directory.has_proxy:
        return fields
    fields["endpoint"] = endpoint(scan_server(directory.proxy_conf, "proxy-server", PROXY_NODE))
    if has_console and presence.exists(directory.console_conf):
        fields["console"] = endpoint(scan_server(directory.console_conf, "console", PROXY_NODE))
    user = main_user(directory)
    pairs = pairs_of(directory, user) if user and s3_settings(directory.proxy_conf).enabled else []
    if pairs:
        fields |= {"access_key": pairs[0].id} | ({"secret_key": pairs[0].secret} if shows_key else {})
    return fields


def region_for(s3: S3Settings) -> str:
    """Returns the region to suggest to clients.

    This is the configured region, unless clients would presign with version 2 there and the proxy accepts any region.
    """
    return LINKS_REGION if s3.location in _OLD_REGIONS and not s3.check_region else s3.location


def _keys(user: User, pairs: Sequence[KeyPair], command: str, where: str, *, shows_key: bool) -> Iterator[str]:
    """Yields the user's access key, or the login for the Swift API if the user has no access key."""
    if pairs:
        yield f"  access key {pairs[0].id}"
        if pairs[0].is_chosen and not shows_key:
            yield "  secret key (that of the variable, which is not stored)"
            return
        label, secret, lookup = "secret key", pairs[0].secret, f"secret --cluster {where} {shlex.quote(pairs[0].id)}"
    else:
        yield f"  user       {user.identity}"
        label, secret, lookup = "key", user.key, f"key --cluster {where} {shlex.quote(user.identity)}"
    yield f"  {label:10} {secret if shows_key else f'(not a terminal; show it with: {command} user {lookup})'}"


def _operator(users: Sequence[User], command: str, where: str, *, shows_key: bool) -> Iterator[str]:
    """Yields the line about the user who may administer the cluster in the console."""
    user = next((user for user in users if RESELLER_ADMIN in user.groups), None)
    if not users:
        return
    if user is None:
        groups = f"--group .admin --group {RESELLER_ADMIN}"
        yield f"  operator   none yet; create one with: {command} user add --cluster {where} cluster:admin {groups}"
    elif shows_key:
        yield f"  operator   {user.identity}, key {user.key} (administers the whole cluster)"
    else:
        lookup = f"{command} user key --cluster {where} {shlex.quote(user.identity)}"
        yield f"  operator   {user.identity} (show the key with: {lookup})"


def _bucket_names(buckets: Sequence[InitialBucket], *, is_pending: bool) -> str:
    names = ", ".join(f"{bucket.name} (public)" if bucket.is_public else bucket.name for bucket in buckets)
    text = textwrap.shorten(names, _BUCKETS_WIDTH, placeholder=" ...", break_on_hyphens=False)
    return f"{text}; they will be created as soon as enough servers respond" if is_pending else text


def _upload(command: str, where: str, aws_url: str, buckets: Sequence[InitialBucket]) -> str:
    """Returns a command that uploads a file: with aws if aws_url is given, and otherwise with the built-in client."""
    bucket = next((each.name for each in buckets if not each.is_public), _BUCKET)
    if not aws_url:
        return f"{command} cp --cluster {where} /etc/os-release s3://{bucket}/"
    # Older versions of aws ignore AWS_ENDPOINT_URL.
    aws = f"aws --endpoint-url {shlex.quote(aws_url)} s3"
    create = f"{aws} mb s3://{bucket} && " if bucket == _BUCKET else ""
    return f'(eval "$({command} env --cluster {where} aws)" && {create}{aws} cp /etc/os-release s3://{bucket}/)'


def _command(environ: Mapping[str, str]) -> str:
    """Returns the path of the objstore command that was run, in a form that works from any directory."""
    return shlex.quote(environ.get("OBJSTORE_COMMAND", "objstore"))
