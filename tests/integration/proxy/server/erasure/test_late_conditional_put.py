"""A conditional PUT never counts as overwritten, because the later write may have had the same condition."""

import pytest

from objstore.proxy.server.consistency.conditional_write import ConditionalWrite
from tests.integration.proxy.server.erasure.conftest import LARGE, SMALL, body_of

IF_ABSENT = {"If-None-Match": "*"}


@pytest.mark.sampled
@pytest.mark.parametrize("size", [SMALL, LARGE])
def test_only_one_of_two_creations_succeeds_if_the_first_outlasts_its_promises(site, monkeypatch, size):
    admit, statuses = ConditionalWrite.admit, []

    def admit_and_stall(self):
        attempt = admit(self)
        monkeypatch.setattr(ConditionalWrite, "admit", admit)
        monkeypatch.setattr("objstore.storage.promises.HELD_S", 0.0)
        statuses.append(site.new_proxy().put(site.path, IF_ABSENT, body=b"second").status)
        return attempt

    monkeypatch.setattr(ConditionalWrite, "admit", admit_and_stall)
    with site.refusing(lambda index, environ: statuses and index < 2 and environ["REQUEST_METHOD"] == "PUT"):
        status = site.put(body_of(size), IF_ABSENT).status
    assert status in (409, 503)
    assert statuses == [201]
