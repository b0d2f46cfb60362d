"""The timestamps that proxy/adapter/store.py gives to writes, and the results into which it turns their statuses."""

import pytest

from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import ID_TAKEN
from objstore.core.wire.object_read import CHANGED
from objstore.http.wsgi.environ import BEFORE_COMMIT, NAMED_BY_TIME
from objstore.http.wsgi.response import page
from objstore.proxy.adapter.contents import DeleteMarker
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.order import AsNewVersion, Correcting, Exactly
from objstore.proxy.adapter.store import Applied, Conflicted, InDoubt, ObjectStore, Refused, Superseded
from tests.support.clock import SimClock

KEY = ClientPath("v1", "a", "c", "o")
CLOCK = SimClock()
AHEAD = Timestamp(CLOCK.now().ticks + 10**7)


def store_with(*responses):
    """Returns a store whose proxy gives these responses and then repeats the last one, and the proxy's requests."""
    requests = []

    def proxy(environ, start_response):
        requests.append(environ)
        refused = environ.get(BEFORE_COMMIT, lambda: None)()
        return (refused or responses[min(len(requests), len(responses)) - 1])(environ, start_response)

    return ObjectStore(proxy, CLOCK), requests


@pytest.mark.parametrize(
    ("method", "order", "status", "headers", "expected"),
    [
        ("PUT", None, 201, {}, Applied),
        ("PUT", Exactly(AHEAD), 202, {}, Superseded),
        ("PUT", Correcting(AHEAD), 409, {}, Conflicted),
        ("PUT", AsNewVersion(AHEAD), 409, {ID_TAKEN: "true"}, Conflicted),
        ("PUT", AsNewVersion(AHEAD), 409, {}, Refused),
        ("PUT", None, 404, {CHANGED: AHEAD.internal}, Refused),
        ("PUT", None, 412, {}, Refused),
        ("PUT", None, 503, {}, InDoubt),
        ("DELETE", None, 204, {}, Applied),
        ("DELETE", None, 404, {CHANGED: AHEAD.internal}, Applied),
        ("DELETE", None, 404, {}, Refused),
        ("DELETE", Correcting(AHEAD), 409, {}, Conflicted),
        ("DELETE", None, 507, {}, InDoubt),
    ],
)
def test_a_status_becomes_a_result(method, order, status, headers, expected):
    store, _ = store_with(page(status, headers=headers))
    result = store.write({}, KEY, DeleteMarker(), order) if method == "PUT" else store.delete({}, KEY, order)
    assert type(result) is expected and result.response.status == status


def test_a_correction_directly_follows_its_predecessor_although_the_clock_is_behind():
    store, requests = store_with(page(204))
    store.delete({}, KEY, Correcting(AHEAD))
    assert AHEAD < Timestamp.parse(requests[0]["HTTP_X_TIMESTAMP"]) < Timestamp(AHEAD.ticks + 2)


def test_the_order_of_a_request_does_not_apply_to_the_steps_that_it_causes():
    store, requests = store_with(page(201))
    store.write({NAMED_BY_TIME: True, "HTTP_X_TIMESTAMP": AHEAD.internal}, KEY, DeleteMarker())
    assert not requests[0].keys() & {NAMED_BY_TIME, "HTTP_X_TIMESTAMP"}


def test_the_first_time_after_a_change_leaves_no_tick_between_them():
    store = store_with()[0]
    assert store.first_time_after(AHEAD) == Timestamp(AHEAD.ticks + 1)
    assert store.first_time_after(Timestamp(1)) == CLOCK.now()


def test_a_failed_read_is_not_taken_for_a_missing_object():
    found = store_with(page(404, headers={CHANGED: AHEAD.internal}))[0].head({}, KEY)
    assert (found.is_there, found.changed) == (False, AHEAD)
    with pytest.raises(StoreUnavailable):
        store_with(page(503))[0].head({}, KEY)
