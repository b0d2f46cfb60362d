import pytest

from tests.support.clock import SimClock
from tests.support.objects import make_packed_engine
from tests.support.packed import NOW


@pytest.fixture
def clock():
    return SimClock(NOW + 100)


@pytest.fixture
def start(tmp_path, clock):
    """Returns a function that makes an engine, as another process of the node or a restarted one would."""
    return lambda fs=None, **options: make_packed_engine(tmp_path, clock, fs, **options)


@pytest.fixture
def engine(start):
    return start()
