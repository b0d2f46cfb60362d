"""The certificates and the free space at which clients are refused."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from objstore.cluster.health.availability import DriveAccess, ProbeResult, largest_uploads, with_full_drives
from objstore.cluster.status.certificates import finding_of
from objstore.core.policy import ErasureScheme
from objstore.core.wire.probe import DriveSpace
from objstore.runtime.net.server_certificate import CertificateFacts

NOW = datetime(2027, 1, 1, tzinfo=UTC)


@pytest.mark.parametrize(
    ("life_h", "left_h", "is_rejected"),
    [
        (90 * 24, 30 * 24, None),
        (90 * 24, 20 * 24, False),
        (6 * 24, 2 * 24, None),
        (24, 8, None),
        (24, 5, False),
        (24, -1, True),
        (24, 25, True),
    ],
)
def test_a_certificate_is_reported_once_its_renewal_is_overdue(life_h, left_h, is_rejected):
    until = NOW + timedelta(hours=left_h)
    finding = finding_of(CertificateFacts(("s3.example",), until - timedelta(hours=life_h), until), NOW)
    assert (finding and finding.is_rejected) == is_rejected


@pytest.mark.parametrize(
    ("scheme", "is_shared", "free_mib", "largest_mib"),
    [(None, False, 4, 4), (None, False, 6, 6), (None, True, 12, 3), (ErasureScheme(2, 2), False, 3, 6)],
    ids=["full", "not yet", "one file system", "fragments"],
)
def test_a_drive_is_full_if_it_has_no_space_for_the_smallest_part(scheme, is_shared, free_mib, largest_mib):
    drives = [SimpleNamespace(ip="10.0.0.1", port=6200, device=name) for name in "abcd"]
    results = {
        ((each.ip, each.port), each.device): ProbeResult(
            DriveAccess.WRITABLE, space=DriveSpace(free_mib << 20, "one" if is_shared else each.device)
        )
        for each in drives
    }
    ring, policy = SimpleNamespace(devices=drives, rows=[()] * 4), SimpleNamespace(ring_name="object", erasure=scheme)
    largest = largest_uploads(results, {"object": ring}, [policy])
    assert set(largest.values()) == {largest_mib << 20}
    assert {each.is_full for each in with_full_drives(results, largest).values()} == {largest_mib < 5}
