"""What a move needs from the command that runs it."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import NamedTuple, Protocol

from objstore.client.s3 import S3Client
from objstore.client.transfer.workers import Workers
from objstore.migrate.importing.free_space import Redundancy
from objstore.migrate.importing.passes import ImportObserver
from objstore.migrate.importing.report import ImportProblem
from objstore.migrate.importing.takeover_files import TakeoverFiles
from objstore.runtime.config.cluster import Cluster


class MoveObserver(ImportObserver, Protocol):
    @property
    def problem_lines(self) -> Mapping[str, None]:
        """The line that has been shown for each problem."""

    def foresee(self, problem: ImportProblem) -> None:
        """Shows a problem, and not again when a pass meets it."""

    def begin(self, verb: str, totals: Mapping[str, tuple[int, int]]) -> None:
        """Starts the display of the progress. `totals` has the number of keys and their bytes, by bucket."""

    def rehearsing(self) -> AbstractContextManager[None]:
        """Hides the counts of a pass, and forgets its problems afterwards."""


class RunningCluster(NamedTuple):
    """A cluster that serves only the takeover. `drives` has its data directories."""

    config: Cluster
    drives: Sequence[Path]
    s3: S3Client
    workers: Workers


class MoveHost(Protocol):
    """Its methods raise the command's own errors."""

    @property
    def files(self) -> TakeoverFiles: ...

    @property
    def display(self) -> MoveObserver: ...

    @property
    def accepts_losses(self) -> bool: ...

    @property
    def root_user(self) -> str: ...

    @property
    def redundancy(self) -> Redundancy: ...

    def escape(self, text: str) -> str:
        """Returns a name as the lines of problems have it."""

    def with_cluster(self, work: Callable[[RunningCluster], None]) -> None:
        """Creates the cluster if necessary, and runs it during the work."""

    def require_secrets(self) -> None:
        """Returns when each drive could restore the secrets of the running cluster."""
