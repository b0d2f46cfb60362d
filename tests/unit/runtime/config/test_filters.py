from objstore.runtime.config.factories import FILTER_GROUP, installed
from objstore.runtime.config.filters import PROXY_FILTERS, STORAGE_FILTERS


def test_every_filter_has_its_row():
    rows = {each.name for each in (*PROXY_FILTERS, *STORAGE_FILTERS)}
    assert rows == set(installed().names(FILTER_GROUP)), "entry points and runtime/config/filters.py differ"
