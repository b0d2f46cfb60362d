"""An archive in which a read finds damage is quarantined, unless the object needs its other segments."""

from unittest.mock import Mock

import pytest

from objstore.proxy.server.read.damaged_archives import RUNNING_MAX, DamagedArchives
from tests.integration.proxy.server.erasure.conftest import SEGMENT, body_of
from tests.support.storage_nodes import eventually

BODY = body_of(120 * SEGMENT)
"""The archives are so large that a server leaves their verification to the proxy."""


@pytest.fixture
def examined(monkeypatch):
    found, examine = [], DamagedArchives._examine
    monkeypatch.setattr(DamagedArchives, "_examine", lambda self, damage: found.append(examine(self, damage)))
    return found


def read_segment(site, number):
    start = number * SEGMENT
    assert site.get({"range": f"bytes={start}-{start + 99}"}).body == BODY[start : start + 100]


@pytest.mark.long
@pytest.mark.parametrize(("damaged", "kept"), [([0], [1, 2, 3]), ([0, 1], [1, 2, 3]), ([0, 1, 2], [0, 1, 2, 3])])
def test_the_archive_goes_only_if_k_others_are_intact(site, examined, damaged, kept):
    site.put(BODY)
    for index in damaged:
        site.damage(index, 5 + index)
    read_segment(site, 5)
    eventually(lambda: examined, "the archive is examined")
    assert [index for index in range(4) if site.files(index)] == kept
    read_segment(site, 5)


@pytest.mark.long
def test_the_archive_stays_while_too_few_others_respond(site, examined):
    site.put(BODY)
    site.damage(0, 5)
    with site.refusing(lambda index, environ: index > 1 and environ.get("HTTP_RANGE") == "bytes=0-"):
        read_segment(site, 5)
        eventually(lambda: examined, "the archive is examined")
    assert site.files(0)


@pytest.mark.long
def test_a_whole_read_leaves_archives_whose_other_segments_are_needed(site, examined):
    site.put(BODY)
    for index in range(3):
        site.damage(index, 5 + index)
    assert site.get().body == BODY
    eventually(lambda: examined, "an archive is examined")
    assert site.get().body == BODY


@pytest.mark.sampled
@pytest.mark.parametrize("size", [10 * SEGMENT, len(BODY)])
@pytest.mark.parametrize("start", [None, 5 * SEGMENT], ids=["whole", "range"])
def test_a_damaged_archive_without_seals_is_replaced_in_the_read(site, size, start):
    site.put(BODY[:size])
    site.unseal()
    site.damage(0, 5)
    assert site.get({"range": f"bytes={start}-"} if start else {}).body == BODY[start:size]
    assert [index for index in range(4) if site.files(index)] == [1, 2, 3]


def test_an_archive_without_seals_is_replaced_in_mid_body(site):
    site.put(BODY)
    site.unseal()
    assert site.get().body == BODY  # This gives the archives their block checksums.
    site.damage(0, 115)
    assert site.get().body == BODY
    assert not site.files(0)


def test_a_worker_examines_few_archives_at_once_and_none_twice(examined):
    archives = DamagedArchives(None, 1.0)
    reports = [Mock(members=[], **{"decoder.layout.scheme.data_fragments": 2}) for _ in range(RUNNING_MAX + 1)]
    for total in (RUNNING_MAX, RUNNING_MAX + 1):
        for report in reports:
            archives.report(report)
        eventually(lambda: not archives._running, "the examinations have ended")
        assert len(examined) == total
