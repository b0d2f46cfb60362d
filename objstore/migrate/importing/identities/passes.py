"""The step of a pass that imports the identities. It precedes the buckets."""

import time
from collections.abc import Callable

from objstore.client.copying.errors import NotCopyable
from objstore.client.errors import ClientError, RequestRefused, Stopped
from objstore.http.status import HTTPStatus
from objstore.migrate.importing.identities.copying import IdentityImport
from objstore.migrate.importing.identities.entries import StoreIdentities
from objstore.migrate.importing.identities.ledger import IdentityLedger
from objstore.migrate.importing.identities.rehearsal import RehearsedAdmin
from objstore.migrate.importing.identities.stores import destination_identities, source_identities
from objstore.migrate.importing.minio_admin import MinioAdmin
from objstore.migrate.importing.passes import ImportPass
from objstore.migrate.importing.report import ImportCounts, ImportProblem

LEFT_OUT = "users, groups, their policies and service accounts are not copied"
_OLD_RELEASE = (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.UPGRADE_REQUIRED, HTTPStatus.NOT_IMPLEMENTED)


def import_identities(source: MinioAdmin, destination: MinioAdmin, one_pass: ImportPass, *, is_required: bool) -> int:
    """Returns the number of problems. Raises Stopped or sqlite3.Error.

    is_required: It is a problem, and not only worth a notice, if the source does not show its identities.
    """

    def read() -> StoreIdentities | None:
        return source_identities(source, time.time()) if is_required else _exported(source, one_pass)

    return copy_identities(read, source.s3.credentials.secret, destination, one_pass)


def copy_identities(
    read: Callable[[], StoreIdentities | None],
    secret: str,
    destination: MinioAdmin,
    one_pass: ImportPass,
    is_selected: Callable[[str, str], bool] = lambda kind, name: True,
) -> int:
    """Like import_identities(), for the result of read().

    secret: Protects the ledger's fingerprints.
    is_selected: As in IdentityImport.
    """
    observer, ledger = one_pass.observer, IdentityLedger(one_pass.journal, secret)
    counts = ImportCounts()
    try:
        if not ledger.is_finished:
            wanted = read()
            if wanted is None:
                return 0
            for notice in wanted.notices:
                observer.notice(notice)
            current = destination_identities(destination)
            if isinstance(destination, RehearsedAdmin):
                destination.begin(current)
            counts = IdentityImport(wanted, current, destination, ledger, observer, is_selected).run()
            if one_pass.is_final and not counts.problems:
                ledger.finish()  # A later run must not bring back a key that has been revoked here.
    except Stopped:
        raise
    except ClientError as error:
        counts.problems += 1
        observer.problem(identities_problem(error))
    observer.identities_done(counts, is_finished=ledger.is_finished)
    return counts.problems


def identities_problem(error: ClientError) -> ImportProblem:
    none = "; therefore no user, group, policy or key is copied"
    advice = none if isinstance(error, NotCopyable) else "; to leave them out, add --identities no"
    return ImportProblem("", "identities", "", f"{error}{advice}")


def _exported(source: MinioAdmin, one_pass: ImportPass) -> StoreIdentities | None:
    """Returns None, and says why, if the source does not show its identities."""
    try:
        return source_identities(source, time.time())
    except RequestRefused as error:
        if error.status == HTTPStatus.FORBIDDEN:
            one_pass.observer.notice(f"{LEFT_OUT}, because the source's key lacks admin:ExportIAM")
        elif error.status in _OLD_RELEASE:
            one_pass.observer.notice(f"{LEFT_OUT}, because the source cannot export them: {error}")
        else:
            raise
    return None
