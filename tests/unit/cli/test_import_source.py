"""The SOURCE argument of `objstore import`, and where its credentials come from."""

import json

import pytest

from objstore.cli.importing.source import source_of
from objstore.cli.terminal import CommandError
from objstore.client.s3 import S3Credentials

KEYS = {"OBJSTORE_SOURCE_ACCESS_KEY": "id", "OBJSTORE_SOURCE_SECRET_KEY": "hunter2"}


@pytest.fixture
def home(tmp_path):
    files = {
        ".mc/config.json": json.dumps(
            {"aliases": {"old": {"url": "http://old.test", "accessKey": "id", "secretKey": "hunter2"}}}
        ),
        ".aws/config": "[profile old]\r\nendpoint_url = http://old.test/\r\n[profile bare]\r\n",
        ".aws/credentials": "\ufeff[old]\naws_access_key_id = id\naws_secret_access_key = hunter2\n",
        "secret": "hunter2\r\n",
        "broken": "aws_secret_access_key = hunter2\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(text.encode())
    return tmp_path


def parse(text, environ, home):
    return source_of(text, {"HOME": str(home)} | {name: value.format(home) for name, value in environ.items()})


@pytest.mark.parametrize(
    ("text", "environ"),
    [
        (" HTTP://Old.test/", KEYS),
        ("http://old.test", {"OBJSTORE_SOURCE_ACCESS_KEY": "id", "OBJSTORE_SOURCE_SECRET_KEY_FILE": "{}/secret"}),
        ("mc:old/", {}),
        ("mc:other", {"MC_HOST_other": "http://id:hunter2@old.test"}),
        ("aws:old", {}),
    ],
)
def test_every_form_of_an_s3_source_gives_the_same_result(text, environ, home):
    source = parse(text, environ, home)
    assert (source.login.url, source.credentials) == ("http://old.test", S3Credentials("id", "hunter2"))


def test_keystone_variables_have_a_prefix_so_that_the_destination_keeps_its_own(home):
    values = {"AUTH_URL": "http://old.test", "USERNAME": "ann", "PROJECT_NAME": "p", "PASSWORD_FILE": "{}/secret"}
    environ = {f"OBJSTORE_SOURCE_OS_{name}": value for name, value in values.items()} | {"OS_USERNAME": "other"}
    login = parse("swift:", environ, home).login
    assert (login.user, login.password) == ("ann", "hunter2")


@pytest.mark.parametrize(
    ("text", "environ", "message"),
    [
        ("http://id:hunter2@old.test", KEYS, "must not contain credentials"),
        ("swift:http://id:hunter2@old.test", {}, "must not contain credentials"),
        ("http://old.test/photos", KEYS, "name the buckets as further arguments"),
        ("http://old.test:port", KEYS, "expected http"),
        ("old.test:9000", KEYS, "expected http"),
        ("http://old.test", {}, "set OBJSTORE_SOURCE_ACCESS_KEY"),
        ("mc:new", {}, "it has: old"),
        ("mc:old/photos", {}, "name the buckets as further arguments"),
        ("aws:bare", {}, "has no aws_access_key_id"),
        ("aws:old", {"AWS_CONFIG_FILE": "{}/broken"}, "not a valid ini file"),
        ("swift:", {}, "needs an authentication URL"),
    ],
)
def test_an_unusable_source_is_explained_without_showing_a_secret(text, environ, message, home):
    with pytest.raises(CommandError, match=message) as raised:
        parse(text, environ, home)
    assert "hunter2" not in str(raised.value)
