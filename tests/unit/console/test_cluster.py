"""Access to the console's cluster reports, and their contents."""

import json

import pytest

from objstore.console.app import app_factory
from objstore.console.callers import ConsoleAuthenticator, ConsoleUser
from objstore.runtime.config.inifile import read_ini
from tests.support.wsgi import call

SWIFT_CONF = "[swift-hash]\nswift_hash_path_suffix = any\n"
PROXY = """
[DEFAULT]
swift_dir = %(here)s
[pipeline:main]
pipeline = catch_errors cache tempauth copy proxy-server
[app:proxy-server]
use = egg:objstore#proxy
[filter:cache]
use = egg:objstore#memcache
[filter:tempauth]
use = egg:objstore#tempauth
user_admin_admin = its-key .admin
user_ops_boss = its-key .reseller_admin
"""


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "swift.conf").write_text(SWIFT_CONF)
    (tmp_path / "proxy-server.conf").write_text(PROXY)
    return tmp_path


def token(folder, user):
    """As the proxy gives it."""
    from objstore.runtime.config.loader import load_filters

    proxy = load_filters(read_ini(folder / "proxy-server.conf"), ["tempauth"], None)
    return call(proxy, "GET", "/auth/v1.0", {"X-Auth-User": user, "X-Auth-Key": "its-key"}).headers["x-auth-token"]


def who(folder, headers):
    seen = []

    def app(environ, start_response):
        seen.append(ConsoleAuthenticator(read_ini(folder / "proxy-server.conf")).authenticate(environ))
        start_response("200 OK", [])
        return []

    call(app, "GET", "/api/v1/cluster", headers)
    return seen[0]


def test_the_proxys_filters_say_who_asks(folder):
    assert who(folder, {"X-Auth-Token": token(folder, "ops:boss")}) == ConsoleUser(
        200, is_administrator=True, name="ops:boss"
    )
    assert who(folder, {"X-Auth-Token": token(folder, "admin:admin")}) == ConsoleUser(200, name="admin:admin")


@pytest.mark.parametrize("headers", [{}, {"X-Auth-Token": "AUTH_forged"}, {"X-Auth-Token": "x"}, {"Remote-User": "a"}])
def test_without_a_good_token_nobody_is_known(folder, headers):
    assert who(folder, headers) == ConsoleUser(401)


def test_the_cluster_is_for_who_administers_all_accounts(folder):
    app = app_factory({"swift_dir": str(folder)}, cluster_directory=str(folder))
    answers = {
        user: call(app, "GET", "/api/v1/cluster", {"X-Auth-Token": token(folder, user)})
        for user in ("admin:admin", "ops:boss")
    }
    assert answers["admin:admin"].status == 403
    # Nothing runs there.
    assert (
        answers["ops:boss"].status == 503 and "no supervisor responds" in json.loads(answers["ops:boss"].body)["error"]
    )


def test_a_console_without_a_directory_has_no_cluster(folder):
    app = app_factory({"swift_dir": str(folder)})
    assert call(app, "GET", "/api/v1/cluster", {"X-Auth-Token": token(folder, "ops:boss")}).status == 404
