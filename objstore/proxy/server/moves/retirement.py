"""Removes the form that an object has in one policy of a move, once the other has its successor."""

from objstore.backend.consistency.object_forms import original_timestamp, retiring_timestamp
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import title
from objstore.core.timestamp import Timestamp
from objstore.core.wire.object_change import CLEANS_QUEUE
from objstore.core.wire.object_lock import CHECKED
from objstore.core.wire.request import RESERVED_TOO, of_policy
from objstore.http.wsgi.environ import Environ
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.moves.forms import PolicyForm
from objstore.proxy.server.policy_types.table import writer_of
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.write.update_targets import Headers, plan_without_targets


def is_replaced(form: PolicyForm, written: Timestamp) -> bool:
    """Returns whether a form is an object that a PUT or DELETE with this timestamp has replaced. A copy does not."""
    return form.times.is_there and original_timestamp(form.times.data) < original_timestamp(written)


def retire(services: Services, environ: Environ, form: PolicyForm) -> None:
    """Tries to remove an object whose successor is in another policy.

    The name lives on, so neither its row nor its entry in the expiry queue changes, and its lock does not apply.
    """
    headers = [*system_headers(environ, form.policy_index, retiring_timestamp(form.times)), ("Content-Length", "0")]
    plan = plan_without_targets(BackendRequest("DELETE", form.place.path, headers))
    writer_of(services, form.place, uses_replication(environ)).delete(plan)


def system_headers(environ: Environ, policy_index: int, stamp: Timestamp) -> Headers:
    """Returns the headers of a write that changes the form of an object and nothing else."""
    return [
        ("X-Timestamp", stamp.internal),
        of_policy(policy_index),
        ("Host", "localhost"),
        RESERVED_TOO,
        CHECKED,
        (title(CLEANS_QUEUE), "f"),
        *trace_headers(environ),
    ]
