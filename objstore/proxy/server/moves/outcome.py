"""The last step of every object write, which makes sure that a move of its container has not passed it by.

A proxy chooses the policy by leased info, and the write can take any time. When the write and its row are on a
majority, the proxy therefore looks at the container's record again. If that still admits the policy, the
container-mover's last scan has not begun, and will find the object. See doc/decisions/0044-bucket-moves.md.
"""

from collections.abc import Callable

from objstore.backend.consistency.object_forms import original_timestamp
from objstore.core.bucket_move import BucketMove, only_announces
from objstore.core.stubs import Stub
from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.proxy.server.moves.forms import FormUnavailable, Names, PolicyForm, SpanningReader, current_form
from objstore.proxy.server.moves.records import MoveRecords
from objstore.proxy.server.moves.retirement import is_replaced, retire
from objstore.proxy.server.moves.write import OTHER_FORMS
from objstore.proxy.server.services import Services

ReleaseBody = Callable[[Environ, Names, Stub], object]
"""Deletes the body of a stub (proxy/server/handlers/stub_bodies.py)."""


def is_write_visible(
    services: Services,
    records: MoveRecords,
    request: Request,
    names: Names,
    policy_index: int,
    began: BucketMove | None,
    stamp: Timestamp,
    release: ReleaseBody | None,
) -> bool:
    """Returns whether every later read considers a stored write. `began` is the record when the write was ordered."""
    environ = request.environ
    others: list[PolicyForm] | None = environ.pop(OTHER_FORMS, {}).get(names)
    info = records.leased(environ, *names[:2])
    move = info.move
    if not info.exists:
        return info.status == HTTPStatus.NOT_FOUND
    if others is None and only_announces(began, move):
        return True
    if move is not None and move != began and not move.admits(policy_index):
        if not records.admit(environ, *names[:2], policy_index):
            return False
    if others is None:
        assert move is not None
        # The write had no promises, so it stands only if it is later than all that the other policy has.
        try:
            forms = SpanningReader(services, environ, names, sorted({*move.policies, policy_index})).forms()
        except FormUnavailable:
            return False
        current = current_form(forms)
        if current.policy_index != policy_index and original_timestamp(current.times.touched) != stamp:
            return False
        others = [form for form in forms if form.policy_index != policy_index]
    for form in () if request.method == "POST" else others:
        if is_replaced(form, stamp):
            retire(services, environ, form)  # If this fails, the container-mover's last scan repeats it.
            if release is not None and (stub := Stub.of(form.headers)) is not None:
                release(environ, names, stub)
    return True
