"""The takeover that copies MinIO's data, and the steps that it shares with the other kinds of takeover."""

import argparse
import ssl
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property, partial
from pathlib import Path

from objstore.admin.node.interim_server import interim_server
from objstore.cli.cluster.options import owner_key, tls_options
from objstore.cli.cluster.options.declared import Declaration
from objstore.cli.importing.command import add_arguments
from objstore.cli.importing.display import ImportDisplay
from objstore.cli.importing.drives import DriveReader
from objstore.cli.importing.runs import INCOMPLETE, ImportDestination, ImportRun
from objstore.cli.minio.drive_secrets import require_secrets_on_drives
from objstore.cli.minio.late_rows import await_late_rows
from objstore.cli.minio.private_cluster import private_cluster
from objstore.cli.objects.remote import printable, with_s3
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.client.s3 import S3Client
from objstore.client.transfer.workers import Workers
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import self_signed
from objstore.cluster.policies.advice import REPLICAS
from objstore.cluster.setup.linked_drives import links
from objstore.core.policy import ErasureScheme
from objstore.core.sizes import describe_size
from objstore.migrate.importing.drives.pair import TakeoverPair
from objstore.migrate.importing.free_space import Redundancy, check_free_space
from objstore.migrate.importing.model import BucketPair
from objstore.migrate.importing.moving.host import RunningCluster
from objstore.migrate.importing.moving.retry import end_partial_copy
from objstore.migrate.importing.passes import ImportPass
from objstore.migrate.importing.report import ImportCounts
from objstore.migrate.importing.takeover_errors import ItemsLeftOut, TakeoverError
from objstore.migrate.importing.takeover_files import MANUAL, PARTIAL, VARIABLE, TakeoverFiles
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import CannotListen
from objstore.runtime.net.server_certificate import load_pair

_ATTEMPTS = 3
"""How often the import runs until its problems cannot be due to a failed request."""
_SMALL_AT_ONCE = 64
"""The cluster has no other clients, and its writes share their batches and syncs."""
_ACCEPT = f"to serve without these items, set {VARIABLE}={PARTIAL}; MinIO's files keep them (see {MANUAL})"
_WORK = "taking over MinIO's data"


@dataclass(frozen=True)
class TakeoverRun:
    """The import of one start, with the arguments of the `up` that follows. See MoveHost.

    The methods raise CommandError.
    """

    files: TakeoverFiles
    directory: ClusterDirectory
    options: argparse.Namespace
    terminal: Terminal
    declaration: Declaration
    accepts_losses: bool

    @cached_property
    def display(self) -> ImportDisplay:
        is_json = self.options.log_format == "json"
        return ImportDisplay(self.terminal, is_json=is_json, is_dry=False, keeps_problems=True)

    @property
    def root_user(self) -> str:
        environ = self.terminal.environ
        root = None if owner_key.lone_secret(environ) else owner_key.chosen_pair(environ)
        return root.id if root else ""

    @property
    def redundancy(self) -> Redundancy:
        options = self.options
        scheme = options.policy[0].scheme if options.policy else None
        if isinstance(scheme, ErasureScheme):
            return Redundancy(scheme.fragment_count / scheme.data_fragments, scheme.fragment_count)
        default = 1 if options.dev else min(REPLICAS, len(self.files.named))
        replicas = scheme or (options.replicas if "replicas" in options.given else default)
        return Redundancy(replicas, replicas)

    def arguments(self, journal: Path) -> argparse.Namespace:
        """Returns the options of the equivalent `objstore import`."""
        parser = argparse.ArgumentParser()
        add_arguments(parser)
        # The proxy is on a loopback address, which the certificate need not name.
        words = ["--final", "--insecure", f"--state={journal}", f"--cluster={self.directory.root}"]
        return parser.parse_args([*words, str(self.files.named[0])])

    @contextmanager
    def cluster(self) -> Iterator[None]:
        with private_cluster(self.directory, self.options, self.terminal, self.declaration):
            # The start has corrected the links of drives that have moved.
            used = {data.parent.resolve() for data in links(self.directory).values()}
            if not self.files.result and used.isdisjoint(folder.resolve() for folder in self.files.own):
                raise CommandError(f"{self.directory.root}: its cluster has other drives; choose another --dir")
            await_late_rows(sorted(self.directory.nodes.glob("*/*")), self.display.notice)
            yield

    @contextmanager
    def responding(self) -> Iterator[None]:
        """Responds to probes and clients at the addresses that the cluster will have."""
        options = self.options
        addresses = [(options.bind, options.port)]
        if not options.no_console:
            addresses.append((options.console_bind or options.bind, options.console_port))
        server = interim_server([each for each in addresses if each[1]], tls_context(options), _WORK)
        with ExitStack() as stack:
            try:
                self.display.on_progress = stack.enter_context(server)
            except CannotListen as error:
                advice = "stop MinIO or whatever else uses it" if error.is_taken else "choose another address"
                raise CommandError(f"cannot listen on {error}; {advice}", code=FAILED) from None
            yield

    def run_passes(self, reader: DriveReader) -> ImportCounts:
        """Adds the problems to the display's problem_lines. The cluster must be running."""
        foreseen = self.display.problem_lines
        for _ in range(_ATTEMPTS):
            self.display.problem_lines = dict(foreseen)
            run = ImportRun(reader.arguments, self.terminal, self.display, reader)
            run.ends_with_losses, run.small_at_once = False, _SMALL_AT_ONCE
            run.hides_outdated = not isinstance(reader, _CopyingReader)  # Placeholders follow that copy instead.
            code = with_s3(reader.arguments, self.terminal, run.run_with_s3)
            if code == OK or not run.has_retried:
                return run.counts
        raise CommandError("the import's requests keep failing; the next start continues it", code=FAILED)

    def escape(self, text: str) -> str:
        return printable(text)

    def with_cluster(self, work: Callable[[RunningCluster], None]) -> None:
        with self.cluster():
            self.with_client(work)

    def with_client(self, work: Callable[[RunningCluster], None]) -> None:
        """The cluster must be running."""
        arguments = self.arguments(self.files.journal)

        def run(s3: S3Client) -> int:
            workers = Workers(arguments.parallel, s3.account.session.stop, small_at_once=_SMALL_AT_ONCE)
            drives = list(links(self.directory).values())
            try:
                work(RunningCluster(load_cluster(self.directory.etc), drives, s3, workers))
            finally:
                self.display.clear()
            return OK

        with_s3(arguments, self.terminal, run)

    def require_secrets(self) -> None:
        require_secrets_on_drives(self.directory, self.terminal.environ)


@contextmanager
def as_command_error() -> Iterator[None]:
    try:
        yield
    except TakeoverError as error:
        code = INCOMPLETE if isinstance(error, ItemsLeftOut) else FAILED
        raise CommandError(*map(printable, error.args), code=code) from None


class _CopyingReader(DriveReader):
    def pairs(
        self, buckets: Sequence[tuple[str, str]], new: ImportDestination, one_pass: ImportPass
    ) -> list[BucketPair]:
        return [TakeoverPair(self.stores(new, one_pass), names) for names in buckets]


def copy_all(run: TakeoverRun) -> None:
    """Raises CommandError."""
    files, display = run.files, run.display
    reader = _CopyingReader.open(run.arguments(files.journal), display, files.named, run.root_user)
    survey = reader.survey
    if survey.problems and not run.accepts_losses:
        raise CommandError(f"the {survey.problems} item(s) above cannot be imported", _ACCEPT, code=INCOMPLETE)
    check_free_space(files.own, survey.versions, survey.size_bytes, run.redundancy)
    display.notice(
        f"importing {survey.versions} version(s) with {describe_size(survey.size_bytes)} from MinIO's files; "
        "clients are served afterwards, and an interrupted import continues with the next start"
    )
    with run.cluster():
        run.run_passes(reader)
        if not display.problem_lines:
            files.end(())
        elif run.accepts_losses:
            run.with_client(partial(end_partial_copy, run, display.problem_keys))
        else:
            raise CommandError("the items above were not imported", _ACCEPT, code=INCOMPLETE)


def tls_context(options: argparse.Namespace) -> ssl.SSLContext | None:
    """Returns the context for the options of `up`, or None for plain HTTP. Raises CommandError."""
    tls_options.check(options)
    if options.tls_cert:
        return load_pair(options.tls_cert, options.tls_key or options.tls_cert)
    if not options.tls_self_signed:
        return None
    with tempfile.TemporaryDirectory() as folder:  # The cluster has no certificate yet, and probes accept any.
        files = self_signed.SelfSignedFiles.in_etc(Path(folder))
        self_signed.set_names(files, options.tls_names, Fs())
        self_signed.renew(files, options.bind, datetime.now(UTC), Fs())
        return load_pair(str(files.certificate), str(files.key))
