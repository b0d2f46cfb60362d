"""An account server whose drive has reached its reserve."""

import pytest

from objstore.account.app import make_app
from objstore.account.settings import AccountServerSettings
from objstore.core.limits import Limits
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import Cluster
from tests.support.backends import POLICIES, SECRETS
from tests.support.wsgi import call

ROW = {"x-put-timestamp": "1700000010.00000", "x-delete-timestamp": "0", "x-object-count": "1", "x-bytes-used": "0"}


@pytest.mark.parametrize(("account", "status"), [(".expiring_objects", 201), ("AUTH_a", 507)])
def test_a_full_drive_still_lists_the_containers_of_the_expiry_queue(tmp_path, account, status):
    (tmp_path / "sdb1").mkdir()
    pairs = {"devices": str(tmp_path), "mount_check": "no", "fallocate_reserve": str(1 << 60)}
    settings, problems = AccountServerSettings.from_pairs(pairs)
    assert not problems
    app = make_app(settings, Cluster(tmp_path, SECRETS, POLICIES, Limits()), SystemClock())
    assert call(app, "PUT", f"/sdb1/7/{account}/1700000000", ROW).status == status
