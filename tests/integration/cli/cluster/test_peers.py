"""`objstore up --peers` refuses unusable settings before it waits for any peer."""

import pytest

from tests.support.cluster import objstore

SECRET = {"OBJSTORE_CLUSTER_SECRET": "a cluster secret for the tests"}


@pytest.mark.parametrize(
    ("options", "environ", "code", "message"),
    [
        ([], {}, 78, "--peers requires OBJSTORE_CLUSTER_SECRET"),
        ([], {"OBJSTORE_CLUSTER_SECRET": "hunter2 \n"}, 78, "has 7 characters, but needs at least 16"),
        (["--peers", "http://a:9000"], SECRET, 2, "without a scheme, port or path"),
        (["--peer-name", "c"], SECRET, 2, "--peer-name c: expected one of --peers"),
        (["--dev"], SECRET, 2, "excludes --dev and --nodes"),
        (["--node-port", "0"], SECRET, 2, "--node-port 0: expected 2 to"),
    ],
)
def test_unusable_settings_are_refused(tmp_path, options, environ, code, message):
    found, _, error = objstore("up", tmp_path / "dir", "--peers", "127.0.0.1,127.0.0.2", *options, environ=environ)
    assert (found, message in error, "hunter2" in error) == (code, True, False), error
    assert not (tmp_path / "dir").exists()
