"""admin/bug_report/: each of the three steps that keep secrets out of a report."""

import base64
import random

import pytest

from objstore.admin.bug_report.known_secrets import known_secrets
from objstore.admin.bug_report.redaction import Redactor, without_client_text
from objstore.admin.bug_report.settings import shown_settings
from objstore.cluster.log_search.lines import LogLine

INI = """\
# the old password was in-a-comment
[DEFAULT]
workers = 2
log_anonymization_salt = salt-of-the-log
[pipeline:main]
pipeline = tempauth
    proxy-server
[filter:tempauth]
use = egg:objstore#tempauth
token_life = 60
user_photos_ann = anns-key .admin
access_key_OBJ1 = photos:ann secret-of-the-pair
owner_key = admin:owner root two%20words
[filter:authtoken]
auth_url = https://swift:in%2Fthe-url@keystone.example/v3
set admin_token = token-of-keystone
password = first line
  second-line
cGFzdGVkIGJ5IGl0c2VsZg==
pasted on a line
[filter:acme]
licence = of-a-third-party
client_secret_file = %(here)s/client
"""


def test_only_the_values_of_known_settings_without_secrets_are_shown():
    assert [line for line in shown_settings(INI) if not line.startswith("[")] == [
        "workers = 2",
        "log_anonymization_salt = REDACTED",
        "pipeline = tempauth",
        "pipeline = proxy-server",
        "use = egg:objstore#tempauth",
        "token_life = 60",
        "auth_url = https://swift:in%2Fthe-url@keystone.example/v3",
        "set admin_token = REDACTED",
        "password = REDACTED",
        *["REDACTED"] * 3,
        "licence = REDACTED",
        "client_secret_file = REDACTED",
        "# Users and access keys: 3",
    ]


def test_secrets_are_collected_from_ini_files_key_files_and_the_environment(tmp_path):
    (tmp_path / "proxy-server.conf").write_text(INI)
    (tmp_path / "console.conf").write_text("[a]\nkeymaster_config_path = %(here)s/other\n")
    (tmp_path / "other").write_text("[keymaster]\nencryption_root_secret = of-the-keymaster\n")
    (tmp_path / "rsyncd.conf").write_text("address = 127.0.0.1\n")
    (tmp_path / "client").write_text("of-the-client\n")
    (tmp_path / "recovery.key").write_text("ABCD-EFGH\n")
    (tmp_path / "mounted").write_text("of-a-mounted-file")
    environ = {"MINIO_ROOT_PASSWORD": "of-minio", "OBJSTORE_SECRET_KEY_FILE": str(tmp_path / "mounted"), "HOME": "/h"}
    found = known_secrets(tmp_path, environ)
    assert found >= {
        *("salt-of-the-log", "anns-key", "secret-of-the-pair", "two words", "in/the-url", "token-of-keystone"),
        *("first line", "second-line", "cGFzdGVkIGJ5IGl0c2VsZg", "pasted on a line", "of-a-third-party"),
        *("of-the-client", "ABCD-EFGH", "of-minio", "of-a-mounted-file", "of-the-keymaster"),
    }
    assert found.isdisjoint({".admin", "photos:ann", "admin:owner", "tempauth", "60", "/h", "127.0.0.1"})


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ('a größe "1" b', "a REDACTED b"),
        ("a gr%C3%B6%C3%9Fe%20%221%22 b", "a REDACTED b"),
        (r"a gr\u00f6\u00dfe \"1\" b", "a REDACTED b"),
        ("test testing", "REDACTED testing"),
        ("password=hunter2", "REDACTED=REDACTED"),
    ],
)
def test_a_known_secret_is_replaced_in_every_spelling(text, shown):
    assert Redactor(['größe "1"', "test", "password"]).text(text) == shown


@pytest.mark.parametrize(
    "text",
    [
        "amqp://ann:hunter2@rabbit/",
        "redis://:hun@ter/hunter2@redis:6379",
        "url='https://hooks.example/services/hunter2'",
        "https://example.com?hunter2",
        "GET /box/a?prefix=a&X-Amz-Signature=hunter2&b=1",
        "GET /box/a?anything=hunter2",
        "Authorization: AWS ann:hunter2",
        "sent Bearer hunter2hunter2",
        "{'password': 'a hunter2'}",
        r'"{\"SecretAccessKey\": \"hunter2\"}"',
        "X-Container-Meta-Temp-Url-Key-2: hunter2",
        "bind_password = hunter2",
        "user add bob --key hunter2",
        "AUTH_tkhunter2 AUTH_ftkhunter2 STS_hunter2.hunter2 objstore-join-hunter2 eyJhunter2.hunter2",
        r"-----BEGIN EC PRIVATE KEY-----\nhunter2",
    ],
)
def test_an_unknown_secret_is_recognized_by_its_place(text):
    assert "hunter2" not in Redactor([]).text(text)


@pytest.mark.parametrize("encode", [base64.b16encode, base64.b32encode, base64.b64encode, base64.urlsafe_b64encode])
def test_a_generated_key_is_recognized_by_its_form(encode):
    generator = random.Random(1)
    for _ in range(200):
        key = encode(generator.randbytes(30)).decode()
        for each in (key, key.lower()) if key.isupper() else (key,):
            assert Redactor([]).text(f"a {each} b") == "a REDACTED b"


@pytest.mark.parametrize(
    "text",
    [
        "tx0123456789abcdef01234-006b39a2f1 ConnectionRefusedError TooManyRequestsException",
        "GET /v1/AUTH_photos/Holidays2026/IMG_0001.jpg?prefix=a&versions 200",
        'File "/usr/lib/python3.11/site-packages/objstore/proxy/handlers/object_write.py", line 5',
        "auth_url = https://keystone.example:5000/v3",
        "token_life = 60",
    ],
)
def test_what_helps_to_find_a_bug_is_kept(text):
    assert Redactor([]).text(text) == text


def test_an_access_log_line_loses_what_the_client_sent_besides_its_request():
    def shown(message):
        return without_client_text(LogLine("", "", "proxy-server", "info", "objstore.access", 1, message)).message

    default = "::1 ::1 15/Jan/2027/08/00/00 PUT /a HTTP/1.1 201 referrer agent token 10 - e tx1 headers 0.25 - - 1 2 0"
    assert (shown(default), shown("another template")) == ("::1 PUT /a 201 10 - tx1 0.25 -", "REDACTED")
