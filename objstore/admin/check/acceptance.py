"""Accepts the losses that a finished check has found, after an operator has seen them.

Each one is examined again first. It is skipped if a copy has appeared, if a client has replaced it, or if more is lost
than the plan has shown.
"""

from contextlib import closing
from dataclasses import replace

from objstore.admin.check.drives import NodeNames
from objstore.admin.check.options import CheckOptions
from objstore.admin.check.run import context_of
from objstore.admin.check.spool import CheckSpool, CheckState, Suspect, SuspectKind
from objstore.admin.check.verification import EXAMINERS
from objstore.core.errors import DomainError
from objstore.runtime.config.cluster import Cluster
from objstore.runtime.disk.damage_markers import UNKNOWN_HASH


class AcceptanceRefused(DomainError):
    """No loss can be accepted now. The message says why."""


def follow_up_options(options: CheckOptions) -> CheckOptions:
    """Returns the options of the check after an acceptance. It keeps the parts of the objects that were given up."""
    return replace(options, read_share=0.0, repairs=True, removes=False)


def require_all_drives(spool: CheckSpool) -> None:
    """Raises AcceptanceRefused if a drive may have a copy that a finished check has not seen."""
    _require_all_drives(_state_in(spool))


def _state_in(spool: CheckSpool) -> CheckState:
    state = spool.state()
    assert state is not None, "the check has finished"
    return state


def _require_all_drives(state: CheckState) -> None:
    if state.silent:
        label, reason = min(state.silent.items())
        raise AcceptanceRefused(
            f"no loss can be accepted while {label} does not respond, because it may have a copy: {reason}"
        )


def accept_losses(
    cluster: Cluster, options: CheckOptions, spool: CheckSpool, node_names: NodeNames | None = None
) -> int:
    """Returns the number of accepted losses. A repair must follow, which restores the rows of recreated listings.

    Raises AcceptanceRefused, RingFileError or sqlite3.Error.
    """
    state, count = _state_in(spool), 0
    context = context_of(cluster, options, state, spool, node_names)
    with closing(context.drives.client):
        _require_all_drives(state)
        if state.drives != sorted({drive.label for drive in context.drives.all()}):
            raise AcceptanceRefused("the drives have changed since the check began")
        # An object that needs a lost one has a finding of its own only after that one has been given up.
        # The markers of whole drives end last, or a bucket would get 404 until it has been created again.
        query = "SELECT kind, key, path, reads, identity FROM losses ORDER BY key = ?, is_dependent, ROWID"
        for kind, key, path, reads, identity in spool.rows(query, UNKNOWN_HASH):
            findings = EXAMINERS[SuspectKind(kind)](context, [Suspect(key, path, reads, "[]")])[key]
            loss = next((each.loss for each in findings if each.loss and each.loss.identity == identity), None)
            _require_all_drives(state)
            if loss is not None:
                loss.accept()
                count += 1
        _require_all_drives(state)
    return count
