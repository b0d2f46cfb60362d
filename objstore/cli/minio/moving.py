"""Runs a move of MinIO's data or its retry (migrate/importing/moving/), and says what follows from a failure."""

from objstore.cli.minio.copying import TakeoverRun, as_command_error
from objstore.cli.terminal import CommandError
from objstore.migrate.importing.moving.procedure import move
from objstore.migrate.importing.moving.retry import give_up, retry
from objstore.migrate.importing.takeover_errors import TakeoverError
from objstore.migrate.importing.takeover_files import MOVE_PARTIAL, VARIABLE
from objstore.runtime.disk.minio_drives import OWN_FOLDER, SYSTEM_FOLDER

_UNCHANGED = "nothing has been removed, and MinIO can still start on the drives"
_FULL = "the drive is full; freeing a little space on it, such as 16 MiB, lets the move continue"
_RESUMES = f"the next start continues the move; {OWN_FOLDER} has the only copy of what has been moved"


def move_all(run: TakeoverRun) -> None:
    """Begins or resumes the move. Raises CommandError."""
    try:
        with as_command_error():
            move(run)
    except CommandError as error:
        lines = [*_explained(run, error), _RESUMES] if run.files.is_moved else [*error.lines, _UNCHANGED]
        raise CommandError(*lines, code=error.code) from None


def retry_all(run: TakeoverRun) -> None:
    """Raises CommandError only if the failure has left keys without their placeholders."""
    try:
        with as_command_error():
            if run.files.minios:
                retry(run)
            elif run.accepts_losses:
                give_up(run)
            else:
                raise TakeoverError(
                    f"{SYSTEM_FOLDER} is gone; restore it, or set {VARIABLE}={MOVE_PARTIAL} to give these keys up"
                )
    except CommandError as error:
        lines = _explained(run, error)
        if run.files.retry_notes():
            raise CommandError(*lines, "the next start continues from here", code=error.code) from None
        reason = "; ".join(lines)
        run.terminal.report_problem(f"warning: the keys that were left in MinIO's files cannot be tried now: {reason}")


def _explained(run: TakeoverRun, error: CommandError) -> list[str]:
    """A full drive shows as a failure of whatever writes next, and SQLite may call it an I/O error."""
    return [*error.lines, *(f"{drive}: {_FULL}" for drive in run.files.full_drives())]
