"""`objstore server` as the program that scripts and test containers expect. MinIO must pass the same tests."""

import json
import os
import re
import select
import shutil
import socket
import ssl
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization as pem

from tests.support.certificates import make_authority
from tests.support.cluster import PATIENCE_S, objstore, until
from tests.support.events import Webhook
from tests.support.minio_start import BOTH, DEFAULT_KEYS, IMAGE, Container, quietly

pytestmark = pytest.mark.cluster
needs_ipv6 = pytest.mark.skipif(not Path("/proc/net/if_inet6").exists(), reason="this machine has no IPv6")
PROGRAMS = {"installed": Path(sys.executable).with_name("objstore"), "checkout": IMAGE.parents[1] / "bin/objstore"}


@pytest.fixture(params=BOTH)
def container(request, tmp_path):
    with Container(request.param, tmp_path) as found:
        yield found


def link_named_minio(folder, target):
    (folder / "minio").symlink_to(target)
    return folder / "minio"


@pytest.mark.long_except("installed")
@pytest.mark.parametrize("program", [*PROGRAMS, "image"])
def test_the_program_named_minio_has_minios_version_line_and_only_its_server(program, tmp_path):
    def run(*words):
        return subprocess.run([minio, *words], env=environ, capture_output=True, text=True, timeout=PATIENCE_S)

    minio = IMAGE / "minio" if program == "image" else link_named_minio(tmp_path, PROGRAMS[program])
    environ = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    assert re.match(r"minio version RELEASE\.\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ \(objstore \d", run("--version").stdout)
    assert "--console-address" in run().stdout
    refused = run("status")
    assert refused.returncode == 2 and "only the command: minio server" in refused.stderr


def test_a_request_succeeds_as_soon_as_standard_error_names_the_api(container, tmp_path):
    program = container.program if container.store == "minio" else link_named_minio(tmp_path, PROGRAMS["installed"])
    addresses = ["--address", f":{container.address[1]}", f"-console-address=:{container.console_port}"]
    command = [program, "--compat", "server", tmp_path / "data", *addresses]
    options = {"env": container.environ, "stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL}
    with subprocess.Popen(command, stderr=subprocess.PIPE, bufsize=0, **options) as process:

        def read_until(text):
            lines = [""]
            while not lines[-1].startswith(text):
                assert select.select([process.stderr], [], [], PATIENCE_S)[0], lines
                lines.append(process.stderr.readline().decode())
                assert lines[-1], lines
            return "".join(lines)

        try:
            printed = read_until("API: ")
            assert container.client(*DEFAULT_KEYS).put("/photos").status == 200
            assert "MinIO Object Storage Server\n" in printed and re.search(f"API: .*{container.url}", printed)
            assert f"http://127.0.0.1:{container.console_port}" in read_until("WebUI: ")
        finally:
            process.terminate()


@pytest.mark.long
def test_the_ready_lines_can_be_json_and_name_the_public_addresses(container, tmp_path):
    variables = {"MINIO_SERVER_URL": container.url, "MINIO_BROWSER_REDIRECT_URL": "https://gateway.test/minio/ui"}
    with container.running("--json", "--anonymous", "server", tmp_path / "data", **variables):
        until(lambda: "WebUI" in container.output, "the lines")
    messages = [json.loads(line)["message"].strip() for line in container.output.splitlines()]
    assert {f"API: {container.url}", "WebUI: https://gateway.test/minio/ui"} <= set(messages)


@needs_ipv6
@pytest.mark.long_except("objstore-")
@pytest.mark.parametrize("host", ["", "0.0.0.0", "[::]"])
def test_a_wildcard_address_serves_ipv4_and_ipv6_and_policies_see_the_real_address(container, host, tmp_path):
    (tmp_path / "data/photos").mkdir(parents=True)
    statements = [
        {
            "Effect": "Allow",
            "Principal": {"AWS": ["*"]},
            "Action": ["s3:GetObject"],
            "Resource": [f"arn:aws:s3:::photos/{key}"],
            "Condition": {"IpAddress": {"aws:SourceIp": [network]}},
        }
        for key, network in (("four", "127.0.0.0/8"), ("six", "::1/128"))
    ]
    with container.running("server", tmp_path / "data", host=host):
        root, policy = container.client(*DEFAULT_KEYS), json.dumps({"Version": "2012-10-17", "Statement": statements})
        assert root.put("/photos?policy", policy.encode()).status == 204
        assert [root.put(f"/photos/{key}").status for key in ("four", "six")] == [200, 200]
        for ip, expected in (("127.0.0.1", [200, 403]), ("::1", [403, 200])):
            client = replace(container.client(), address=(ip, container.address[1]), host="localhost")
            assert [client.get(f"/photos/{key}").status for key in ("four", "six")] == expected
            console = replace(client, address=(ip, container.console_port))
            if (host, ip) in (("0.0.0.0", "::1"), ("[::]", "127.0.0.1")):
                with pytest.raises(ConnectionRefusedError):
                    socket.create_connection(console.address)
            else:
                until(lambda console=console: quietly(lambda: console.get("/").status == 200), "the console")


@needs_ipv6
@pytest.mark.long
def test_a_specific_address_or_the_setting_keeps_ipv6_closed(tmp_path):
    def is_closed():
        with socket.socket(socket.AF_INET6) as probe:
            return probe.connect_ex(("::1", ours.address[1])) != 0

    with Container("objstore", tmp_path) as ours:
        with ours.running("server", tmp_path / "data"):
            assert is_closed()
            assert objstore("config", "set", tmp_path / "data", "proxy-server.dual_stack=no")[0] == 0
        with ours.running("server", tmp_path / "data", host=""):
            assert is_closed()


def store_pair(authority, folder, *names):
    folder.mkdir(parents=True, exist_ok=True)
    certificate, mark, key = Path(authority.issue(*names)).read_text().partition("-----BEGIN PRIVATE")
    (folder / "private.key").write_text(mark + key)
    (folder / "public.crt").write_text(certificate)


def served(port, name):
    """Returns the first name of the certificate that a client gets for a name."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection(("127.0.0.1", port), PATIENCE_S), server_hostname=name) as sock:
        return x509.load_der_x509_certificate(sock.getpeercert(True)).subject.rfc4514_string().removeprefix("CN=")


@pytest.mark.long
def test_a_client_gets_the_certificate_of_the_name_that_it_requests(container, tmp_path):
    authority, certs = make_authority(tmp_path), tmp_path / ".minio/certs"
    store_pair(authority, certs, "default.test", "both.test", "127.0.0.1")
    folders = {"a": "a.test", "w": "*.w.test", "..data": "dots.test", "CAs": "cas.test", "broken": "broken.test"}
    for folder, name in folders.items():
        store_pair(authority, certs / folder, name, "both.test")
    store_pair(authority, tmp_path / "elsewhere", "link.test")
    (certs / "link").symlink_to(tmp_path / "elsewhere")
    (certs / "broken/private.key").write_text("no key")
    expected = {"a.test": "a.test", "A.TEST": "a.test", "x.w.test": "*.w.test", "link.test": "link.test"}
    expected |= dict.fromkeys([None, "both.test", "y.x.w.test", "dots.test", "cas.test", "broken.test"], "default.test")
    if container.store == "minio":
        del expected["both.test"]  # MinIO sends any of the certificates that have a name.
    with container.running("server", tmp_path / "data", is_ready=lambda: served(container.console_port, None)):
        for port in container.address[1], container.console_port:
            assert {name: served(port, name) for name in expected} == expected
        store_pair(authority, certs / "a", "renewed.test", "a.test")
        until(lambda: served(container.address[1], "a.test") == "renewed.test", "the renewed certificate")
    assert "broken/private.key" in container.output


@pytest.mark.long
def test_an_encrypted_key_needs_its_password(container, tmp_path):

    def is_ready():
        return served(container.console_port, None) == "default.test"

    key = tmp_path / ".minio/certs/private.key"
    store_pair(make_authority(tmp_path), key.parent, "default.test", "127.0.0.1")
    encryption = pem.BestAvailableEncryption(b"planted-password")
    loaded = pem.load_pem_private_key(key.read_bytes(), None)
    key.write_bytes(loaded.private_bytes(pem.Encoding.PEM, pem.PrivateFormat.TraditionalOpenSSL, encryption))
    with container.running("server", tmp_path / "data", is_ready=is_ready, MINIO_CERT_PASSWD="planted-password"):
        pass
    assert "planted-password" not in container.output
    with pytest.raises(AssertionError, match="decrypt"):
        with container.running("server", tmp_path / "data", is_ready=is_ready, MINIO_CERT_PASSWD="another"):
            pass


@pytest.mark.long
def test_webhooks_are_trusted_only_with_an_authority_of_the_folder(container, tmp_path):
    def webhook(authority, name):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(authority.issue(name))
        return Webhook(context)

    for folder in ("trusted", "other", ".minio/certs/CAs"):
        (tmp_path / folder).mkdir(parents=True)
    trusted, other = make_authority(tmp_path / "trusted"), make_authority(tmp_path / "other")
    shutil.copy(trusted.ca_file, tmp_path / ".minio/certs/CAs/any name")
    (tmp_path / ".minio/certs/CAs/README").write_text("This is no certificate.")
    with webhook(trusted, "127.0.0.1") as good, webhook(other, "127.0.0.1") as bad, webhook(trusted, "a.test") as wrong:
        variables = {}
        for name, hook in {"GOOD": good, "BAD": bad, "WRONG": wrong}.items():
            variables |= {f"MINIO_AUDIT_WEBHOOK_ENABLE_{name}": "on", f"MINIO_AUDIT_WEBHOOK_ENDPOINT_{name}": hook.url}
        with container.running("server", tmp_path / "data", **variables):
            assert container.client(*DEFAULT_KEYS).put("/audited").status == 200
            until(lambda: "audited" in str([good.messages, good.audit_records]), "the record")
        assert (bad.requests, wrong.requests) == ([], [])


@pytest.mark.long
def test_a_webhook_with_the_servers_own_certificate_is_trusted(container, tmp_path):
    certs, context = tmp_path / ".minio/certs", ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    store_pair(make_authority(tmp_path), certs, "127.0.0.1")
    context.load_cert_chain(certs / "public.crt", certs / "private.key")

    def is_recorded():
        url = f"https://127.0.0.1:{container.address[1]}/audited"
        subprocess.run(
            ["curl", "--noproxy", "*", "--cacert", tmp_path / "ca.pem", url], capture_output=True, timeout=60
        )
        return "audited" in str([hook.messages, hook.audit_records])

    with Webhook(context) as hook:
        variables = {"MINIO_AUDIT_WEBHOOK_ENABLE": "on", "MINIO_AUDIT_WEBHOOK_ENDPOINT": hook.url}
        with container.running("server", tmp_path / "data", is_ready=is_recorded, **variables):
            assert hook.requests
