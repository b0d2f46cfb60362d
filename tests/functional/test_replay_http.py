"""Every recorded client conversation against a real cluster; one test per case."""

import pytest

from tests.functional.recorded import CASES, NATIVE_DIFFERENCES, play, recorded_cluster, running

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module", params=["single", pytest.param("replicated", marks=pytest.mark.long)])
def target(request, tmp_path_factory):
    cluster = recorded_cluster(tmp_path_factory.mktemp("replay") / "cluster", is_replicated=request.param != "single")
    with running(cluster) as target:
        yield target


@pytest.mark.sampled
@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.area}-{case.id}")
def test_recorded_case(case, target):
    play(case, target)


@pytest.fixture(scope="module")
def target_in_swifts_format(tmp_path_factory):
    cluster = recorded_cluster(tmp_path_factory.mktemp("replay") / "cluster", is_replicated=False)
    cluster.configure_cluster("objstore", "stored_format", 4)
    with running(cluster) as target:
        yield target


@pytest.mark.long_except("ov-cycle", "ov-acl", *NATIVE_DIFFERENCES)
@pytest.mark.parametrize("case", [case for case in CASES if case.area == "object_versioning"], ids=lambda case: case.id)
def test_swifts_format_of_versions_has_none_of_the_differences(case, target_in_swifts_format):
    play(case, target_in_swifts_format, is_native=False)
