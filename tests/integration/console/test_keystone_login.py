"""Keystone login through the console, because a page may contact only the console and the proxy."""

import json

import pytest

from objstore.console.app import app_factory
from tests.support.keystone import SERVICE_PASSWORD, running_keystone
from tests.support.wsgi import call

PROXY = """
[DEFAULT]
swift_dir = %(here)s
bind_port = 8085
[pipeline:main]
pipeline = catch_errors {auth} proxy-server
[app:proxy-server]
use = egg:objstore#proxy
[filter:tempauth]
use = egg:objstore#tempauth
[filter:keystoneauth]
use = egg:objstore#keystoneauth
[filter:authtoken]
use = egg:objstore#authtoken
auth_url = {url}
username = swift
password = {password}
project_name = service
"""
ANN = {"user": "ann", "password": "its ann", "project": "photos", "domain": ""}


@pytest.fixture
def made(tmp_path):
    def make(url="http://127.0.0.1:9", auth="authtoken keystoneauth"):
        (tmp_path / "swift.conf").write_text("[swift-hash]\nswift_hash_path_suffix = any\n")
        text = PROXY.format(url=url, auth=auth, password=SERVICE_PASSWORD).replace("%%", "%")
        (tmp_path / "proxy-server.conf").write_text(text)
        return app_factory({"swift_dir": str(tmp_path)})

    return make


def log_in(app, host="localhost", **changed):
    answer = call(app, "POST", "/api/v1/logins", {"Host": host}, json.dumps({**ANN, **changed}).encode())
    return answer.status, json.loads(answer.body)


def test_a_token_and_the_path_of_the_account_come_from_keystone(made):
    users, where = {"ann": ("its ann", ("admin",))}, "http://storage.example.com:8080/v1/AUTH_photos-id"
    with running_keystone(users=users, object_store=where) as keystone:
        app = made(keystone.url)
        status, found = log_in(app)
        assert (status, found["path"]) == (200, "/v1/AUTH_photos-id")
        (issued,) = keystone.tokens
        assert keystone.tokens[issued].description["project"]["name"] == "photos" and issued not in found["token"]
        assert call(app, "GET", "/api/v1/users", {"X-Auth-Token": found["token"]}).status == 403
        status, found = log_in(app, host="nas")
        assert status == 403 and "needs HTTPS" in found["error"]
        status, found = log_in(app, password="another")
        assert status == 401 and "Incorrect user, password or project" in found["error"]


def test_keystone_that_does_not_answer_is_named_and_no_password(made):
    status, found = log_in(made())
    assert status == 503 and "127.0.0.1:9" in found["error"] and "its ann" not in found["error"]


@pytest.mark.parametrize("changed", [{"user": None}, {"project": "x" * 300}, {"domain": 1}], ids=str)
def test_what_is_no_login_is_refused(made, changed):
    assert log_in(made(), **changed)[0] == 400


@pytest.mark.parametrize(
    ("auth", "logins"),
    [("authtoken keystoneauth", ["keystone"]), ("tempauth", ["key"]), ("tempauth authtoken", ["key", "keystone"])],
)
def test_pages_know_how_people_log_in(made, auth, logins):
    app = made(auth=auth)
    answer = call(app, "GET", "/api/v1/storage", {"Host": "127.0.0.1:8090"})
    assert json.loads(answer.body)["logins"] == logins
    if "keystone" not in logins:
        assert log_in(app)[0] == 404
