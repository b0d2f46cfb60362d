"""A short run of tests/soak: random clients and faults, followed by a check against the clients' history.

To run longer or to repeat a failure: python -m tests.soak [--mix reads] --seconds N --seed S
"""

import random

import pytest

from tests.soak.on_cluster import soak_on_loopback
from tests.soak.on_network import soak_on_network
from tests.soak.reads import judge_reads
from tests.support.namespaces import why_not

pytestmark = pytest.mark.cluster

SECONDS = 20
SECONDS_LONG = 40
SECONDS_OF_READS = 30


@pytest.mark.long
def test_nothing_is_lost_while_clients_and_faults_meet(tmp_path):
    outcome = soak_on_loopback(tmp_path, SECONDS, random.randrange(1 << 32))
    assert outcome.problems == [], outcome.report


@pytest.mark.long
def test_no_read_misses_an_acknowledged_write_while_links_are_cut_and_nodes_hurt(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    outcome = judge_reads(tmp_path, SECONDS_OF_READS, random.randrange(1 << 32))
    assert outcome.problems == [], outcome.report


@pytest.mark.long
@pytest.mark.parametrize("changes_drives", [True, False])
def test_no_erasure_coded_object_is_lost_while_clients_and_faults_meet(tmp_path, changes_drives):
    seed = random.randrange(1 << 32)
    outcome = soak_on_loopback(tmp_path, SECONDS, seed, scheme="2+2", changes_drives=changes_drives)
    assert outcome.problems == [], outcome.report


@pytest.mark.long
def test_no_read_of_an_erasure_coded_object_misses_an_acknowledged_write(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    outcome = judge_reads(tmp_path, SECONDS, random.randrange(1 << 32), scheme="2+2")
    assert outcome.problems == [], outcome.report


@pytest.mark.long
def test_nothing_is_lost_in_a_longer_run_of_faults(tmp_path):
    outcome = soak_on_loopback(tmp_path, SECONDS_LONG, random.randrange(1 << 32))
    assert outcome.problems == [], outcome.report


@pytest.mark.long
def test_nothing_is_lost_in_a_longer_run_of_faults_when_links_are_cut_as_well(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    outcome = soak_on_network(tmp_path, SECONDS_LONG, random.randrange(1 << 32))
    assert outcome.problems == [], outcome.report
