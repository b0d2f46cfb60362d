"""The format of versions in which an in-process test runs. This module is a plug-in of pytest.

Without a marker, a test has the format of a new cluster, or that in the environment variable OBJSTORE_TEST_FORMAT.

@pytest.mark.swift_format      the test inspects the hidden container or the link, or injects faults into their steps
@pytest.mark.native_format     the test depends on the steps of the native format
@pytest.mark.both_formats      the test runs once in each format

A test's own marker overrides that of its module. The markers apply to servers that use the fixture `stored_format`.
"""

import os
import re

import pytest

STORED_FORMAT = int(os.environ.get("OBJSTORE_TEST_FORMAT", "6"))
_FORMATS_OF_MARKERS = {"swift_format": [6], "native_format": [6], "both_formats": [6]}


@pytest.fixture(scope="module")
def stored_format(request):
    """The value of the setting stored_format for the test's servers."""
    return getattr(request, "param", STORED_FORMAT)


def pytest_generate_tests(metafunc):
    names = (marker.name for marker in metafunc.definition.iter_markers() if marker.name in _FORMATS_OF_MARKERS)
    if (name := next(names, None)) and "stored_format" in metafunc.fixturenames:
        metafunc.parametrize("stored_format", _FORMATS_OF_MARKERS[name], indirect=True, ids="format{}".format)


def without_format(case_id):
    """Returns the id that a case of a parametrized test would have without these markers."""
    return re.sub(r"^format\d(-|$)|-format\d\b", "", case_id)
