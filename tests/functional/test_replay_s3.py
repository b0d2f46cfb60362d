"""Every recorded conversation of an S3 client against a real cluster; one test per case."""

from pathlib import Path

import pytest

from tests.replay.world import TEMPAUTH_SETTINGS
from tests.s3_replay.cases import load_folder
from tests.s3_replay.run import Endpoint, Exceptions, run_case
from tests.s3_replay.values import KMS_KEYS
from tests.support.cluster import Cluster
from tests.support.encryption import add_named_keys
from tests.support.quiet_daemons import quiet_daemons

pytestmark = pytest.mark.cluster

CASES = load_folder(Path(__file__).parents[1] / "vectors" / "s3")
EXCEPTIONS = Exceptions.load()
QUICK_BYTES = 40 << 20
"""Six of the conversations send most of what all of them do together."""


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory):
    # What several copies change is no matter of the API.
    cluster = Cluster(tmp_path_factory.mktemp("replay") / "cluster", nodes=1, replicas=1, reads_drives=True)
    for key, value in TEMPAUTH_SETTINGS.items():
        cluster.configure("filter:tempauth", key, value)
    cluster.configure("filter:s3api", "allow_signature_v2", "yes")
    add_named_keys(cluster, *KMS_KEYS.values())
    quiet_daemons(cluster)
    with cluster:
        yield Endpoint(*cluster.address)


@pytest.mark.sampled
@pytest.mark.parametrize(
    "case",
    [
        pytest.param(case, id=f"{case.area}-{case.id}", marks=pytest.mark.long if case.sent_bytes > QUICK_BYTES else ())
        for case in CASES
    ],
)
def test_recorded_case(case, endpoint):
    result = run_case(case, endpoint, EXCEPTIONS)
    if result.skipped:
        pytest.skip(result.skipped)
    if not result.passed:
        pytest.fail(result.report(), pytrace=False)
