"""Every recorded client conversation against a real cluster; one test per case."""

import pytest

from tests.functional.recorded import CASES, play, recorded_cluster, running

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
