"""The --buckets option of `objstore up`, and the process that creates those buckets through the local proxy.

The process also runs the other steps of a start that need a running cluster (declared.py).

The process is one of the supervisor's programs, so the cluster is reported ready only when the buckets exist. If too
few servers respond for a while, the start completes anyway, and the process keeps trying. Until it succeeds, the file
DIR/run/buckets.pending exists.
"""

import argparse
import logging
import re
import signal
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial

from objstore.admin.buckets import public_access
from objstore.cli.cluster.credentials import main_user, pairs_of
from objstore.cli.endpoint import endpoint
from objstore.cli.s3_settings import s3_settings
from objstore.cli.terminal import CommandError
from objstore.client.account import Account
from objstore.client.connections import TlsTrust
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.exchange import BytesBody
from objstore.client.login import PasswordV1
from objstore.client.s3 import S3Client, S3Credentials, S3Refused
from objstore.client.session import Session
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, scan_server
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.events import EventQueueError
from objstore.proxy.s3.protocol.target import is_bucket_name, is_reserved
from objstore.runtime.config.site import SiteFile
from objstore.runtime.disk import presence
from objstore.runtime.disk.errors import unless_full
from objstore.runtime.process.supervisor import CannotStart
from objstore.runtime.process.worker import Program, Worker

ROLE = "buckets"
_BUCKETS_MAX = 1000
_ACCESS = {"": None, "public": True, "private": False}
_WAIT_S = 60.0
_WAIT_FOR_PEERS_S = 5.0
"""A node waits only briefly, because the other nodes may be started after its own command has returned."""
_PAUSE_FIRST_S, _PAUSE_MAX_S = 0.1, 2.0
_FULL = "the store is full"
_PERMANENT = frozenset({HTTPStatus.BAD_REQUEST, HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN})
_log = logging.getLogger("objstore.buckets")


@dataclass(frozen=True, slots=True)
class InitialBucket:
    """A bucket that must exist. If is_public is None, a new bucket is private and an existing one is left as it is."""

    name: str
    is_public: bool | None = None

    @property
    def level(self) -> str | None:
        """The level of `objstore bucket set --public` that the bucket must have."""
        return None if self.is_public is None else "list" if self.is_public else "no"


@dataclass(frozen=True, slots=True)
class StartStep:
    """An idempotent change to a cluster that has just started.

    what: Completes the sentence "cannot …".
    run: Gets the owner's account. It is repeated if it raises ClientError or EventQueueError, and CannotStart ends the
    start.
    """

    what: str
    run: Callable[[ClusterDirectory, Account], None]


def bucket_list(text: str) -> tuple[InitialBucket, ...]:
    """Parses NAME[:public|:private],… as an argparse type."""
    found: dict[str, InitialBucket] = {}
    for item in filter(None, re.split(r"[,\s]+", text)):
        name, _, access = item.partition(":")
        if not is_bucket_name(name):
            raise argparse.ArgumentTypeError(
                f"{name!r:.80} is not a valid bucket name; use 3 to 63 lower-case letters, digits, hyphens and dots"
            )
        if is_reserved(name):
            raise argparse.ArgumentTypeError(f"the bucket name {name!r} is reserved; choose another")
        if access.lower() not in _ACCESS:
            raise argparse.ArgumentTypeError(f"{item!r:.80}: expected {name}, {name}:public or {name}:private")
        bucket = InitialBucket(name, _ACCESS[access.lower()])
        if found.setdefault(name, bucket) != bucket:
            raise argparse.ArgumentTypeError(f"{name} is listed twice, with different access")
        if len(found) > _BUCKETS_MAX:
            raise argparse.ArgumentTypeError(f"expected at most {_BUCKETS_MAX} buckets")
    return tuple(found.values())


def check_possible(directory: ClusterDirectory, buckets: Sequence[InitialBucket]) -> None:
    """Raises CommandError if this node has no proxy or no user with which to create the buckets."""
    if buckets and not (directory.has_proxy and main_user(directory)):
        raise CommandError(f"--buckets requires a proxy with a built-in user, and {directory.root} has none")


class BucketCreation:
    """The creation of buckets during one run of the supervisor."""

    def __init__(
        self, directory: ClusterDirectory, buckets: Sequence[InitialBucket], steps: Sequence[StartStep]
    ) -> None:
        self._directory = directory
        self._buckets = buckets
        self._steps = [
            *(StartStep(f"create the bucket {each.name}", partial(create_bucket, each)) for each in buckets),
            *steps,
        ]
        self._wait_s = 0.0

    def begin(self) -> None:
        """Records whether buckets are pending. The caller must hold the supervisor's lock."""
        if self._steps:
            with unless_full():
                self._directory.buckets_pending.touch()
            self._wait_s = _WAIT_FOR_PEERS_S if is_multi_node(self._directory) else _WAIT_S
        else:
            self._directory.buckets_pending.unlink(missing_ok=True)

    def program(self) -> Program | None:
        """Returns the Program, or None once the buckets exist. Only the first start waits for it, not a reload."""
        if not presence.exists(self._directory.buckets_pending):
            return None
        wait_s, self._wait_s = self._wait_s, 0.0
        return Program(ROLE, PROXY_NODE, lambda worker: self._run(worker, wait_s), runs_once=True)

    def _run(self, worker: Worker, wait_s: float) -> None:
        # Every request is idempotent, so the process may end at any moment.
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        deadline, pause_s, last_logged = time.monotonic() + wait_s, _PAUSE_FIRST_S, ""
        left = list(self._steps)
        if not wait_s:
            worker.ready()
        while problem := self._attempt(left):
            if problem != last_logged:
                _log.warning("cannot %s yet, and will retry: %s", left[0].what, problem)
                last_logged = problem
            if time.monotonic() >= deadline or problem == _FULL:
                worker.ready()
            time.sleep(pause_s)
            pause_s = min(2 * pause_s, _PAUSE_MAX_S)
        self._directory.buckets_pending.unlink(missing_ok=True)
        _log.info("buckets exist count=%d", len(self._buckets))
        worker.ready()

    def _attempt(self, left: list[StartStep]) -> str:
        """Runs steps and removes them from `left`. Returns a temporary problem, or "". Raises CannotStart."""
        try:
            with closing(self._session()) as session:
                while left:
                    left[0].run(self._directory, Account(session))
                    del left[0]
        except EventQueueError as error:
            return str(error)
        except ClientError as error:
            if isinstance(error, RequestRefused) and error.status in _PERMANENT:
                if SiteFile(self._directory.etc).current().refuses_writes:
                    _log.info("the active site has to %s", left.pop(0).what)
                    return self._attempt(left)
                raise CannotStart([f"cannot {left[0].what}: {error}"]) from None
            is_full = isinstance(error, RequestRefused) and error.status == HTTPStatus.INSUFFICIENT_STORAGE
            return _FULL if is_full else str(error)
        return ""

    def _session(self) -> Session:
        user = main_user(self._directory)
        if user is None:
            raise CannotStart([f"--buckets: {self._directory.proxy_conf} has no user"])
        url = endpoint(scan_server(self._directory.proxy_conf, "proxy-server", PROXY_NODE))
        # The supervisor owns the socket at this local address, which the certificate need not name.
        return Session(PasswordV1(f"{url}/auth/v1.0", user.identity, user.key), TlsTrust(is_insecure=True), retries=0)


def create_bucket(bucket: InitialBucket, directory: ClusterDirectory, account: Account) -> None:
    """Raises ClientError or CannotStart."""
    if pairs := owners_credentials(directory):
        _set_up(S3Client(account, pairs), bucket)
    else:
        _set_up_without_s3(account, bucket)


def owners_credentials(directory: ClusterDirectory) -> list[S3Credentials]:
    """Returns the owner's keys that can sign a request. There are none if the proxy does not serve the S3 API."""
    user = main_user(directory)
    pairs = pairs_of(directory, user) if user and s3_settings(directory.proxy_conf).enabled else []
    return [S3Credentials(pair.id, pair.secret) for pair in sorted(pairs, key=lambda pair: pair.is_chosen)]


def _set_up(s3: S3Client, bucket: InitialBucket) -> None:
    """Creates a bucket if it is missing, claims its name, and sets its access. Raises ClientError or CannotStart."""
    try:
        s3.request("PUT", bucket.name)
    except S3Refused as error:
        if error.code == "BucketAlreadyExists":
            raise _name_taken(bucket) from None
        if error.code != "BucketAlreadyOwnedByYou":
            raise
    if bucket.level is not None:
        public_access.write_level(s3, bucket.name, bucket.level)


def _set_up_without_s3(account: Account, bucket: InitialBucket) -> None:
    """Like _set_up(), but with a token. The proxy itself sets the level. Raises ClientError or CannotStart."""
    path = f"/{bucket.name}"
    if account.head(path) is None:
        account.put(path)
    if bucket.level is not None:
        query, body = {"s3": "publicLevel", "method": "PUT"}, BytesBody(bucket.level.encode())
        response = account.session.request("POST", path, query=query, body=body, also=(HTTPStatus.CONFLICT,))
        if response.status == HTTPStatus.CONFLICT:
            raise _name_taken(bucket)


def _name_taken(bucket: InitialBucket) -> CannotStart:
    return CannotStart([f"--buckets: another account has a bucket named {bucket.name}; choose another name"])
