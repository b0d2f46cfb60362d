"""Real clients sign forms, configure websites and choose storage classes."""

import hashlib
import http.client
import json
import re
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from tests.clients import s3
from tests.clients.drivers import ADMIN, COMMAND_S, Command
from tests.clients.machine import MC
from tests.clients.tools import from_conda_forge, python_with
from tests.s3.client import Client
from tests.s3.forms import CONTENT_TYPE, form_body, post, signed_fields
from tests.s3.signing import Signer

pytestmark = pytest.mark.long

SIGN_FORMS = """
import datetime, json, os, boto3, botocore.config, minio, minio.datatypes
conditions = [["content-length-range", 1, 100]]
temporary = boto3.client("sts").get_session_token()["Credentials"]
sessions = [boto3.Session(), boto3.Session(*map(temporary.get, ("AccessKeyId", "SecretAccessKey", "SessionToken")))]
forms = [
    session.client("s3", config=botocore.config.Config(signature_version=version)).generate_presigned_post(
        "swift-made", f"{number}-{version}/${{filename}}", Conditions=list(conditions)
    )
    for number, session in enumerate(sessions)
    for version in ("s3", "s3v4")
]
url = os.environ["AWS_ENDPOINT_URL"]
client = minio.Minio(
    endpoint=url.removeprefix("http://"), access_key=os.environ["AWS_ACCESS_KEY_ID"],
    secret_key=os.environ["AWS_SECRET_ACCESS_KEY"], secure=False,
)
policy = minio.datatypes.PostPolicy("swift-made", datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1))
policy.add_starts_with_condition("key", "minio/")
fields = {"key": "minio/${filename}", **client.presigned_post_policy(policy)}
forms.append({"url": f"{url}/swift-made", "fields": fields})
print(json.dumps(forms, default=bytes.decode))
"""


def curl(*arguments):
    command = ["curl", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_S)
    assert done.returncode == 0, done


def visit(cluster, host, path="/"):
    response = Client(cluster.address, None, host).get(path)
    return response.status, response.headers.get("location", response.body.decode())


def test_forms_of_boto3_and_minio_upload_into_a_container_of_the_swift_api(cluster, tmp_path):
    cluster.request("PUT", "/swift-made")
    (tmp_path / "a.txt").write_text("content")
    for form in json.loads(Command(python_with("s3"), s3.environ(cluster)).output(["-c", SIGN_FORMS])):
        fields = [word for name, value in form["fields"].items() for word in ("--form-string", f"{name}={value}")]
        curl(*fields, "--form", f"file=@{tmp_path / 'a.txt'}", form["url"])
    folders = ["0-s3", "0-s3v4", "1-s3", "1-s3v4", "minio"]
    assert cluster.request("GET", "/swift-made")[2].decode().split() == [f"{each}/a.txt" for each in folders]


def test_command_that_mc_shares_uploads_a_file(cluster, tmp_path):
    mc = Command(from_conda_forge("mc", MC), {"HOME": str(tmp_path), "NO_PROXY": "*", "MC_UPDATE": "off"})
    mc.output(["alias", "set", "store", cluster.endpoint, ADMIN, cluster.key(ADMIN)])
    mc.output(["mb", "store/shared-by-mc"])
    shared = json.loads(mc.output(["--json", "share", "upload", "--recursive", "store/shared-by-mc/in/"]))["share"]
    (tmp_path / "a.txt").write_text("content")
    curl(*shared.replace("<NAME>", "a.txt").replace("<FILE>", str(tmp_path / "a.txt")).split()[1:])
    assert cluster.request("GET", "/shared-by-mc/in/a.txt")[2] == b"content"


def test_large_form_is_streamed_in_bounded_memory(cluster):
    def peak_bytes():
        status = Path(f"/proc/{cluster.pids(role='proxy-server')[0]}/status").read_text()
        return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) << 10

    cluster.request("PUT", "/large-forms")
    fields = signed_fields(Signer(ADMIN, cluster.key(ADMIN)), "/large-forms", {"key": "a"})
    head, tail = form_body([*fields.items(), ("file", b"\0", "a")]).split(b"\0")
    blocks, before, md5 = [bytes(range(256)) * 4096] * 256, peak_bytes(), hashlib.md5()
    with closing(http.client.HTTPConnection(*cluster.address, timeout=COMMAND_S)) as connection:
        connection.request("POST", "/large-forms", iter([head, *blocks, tail]), {"Content-Type": CONTENT_TYPE})
        response = connection.getresponse()
    for block in blocks:
        md5.update(block)
    assert (response.status, response.headers["etag"]) == (204, f'"{md5.hexdigest()}"')
    assert peak_bytes() - before < 32 << 20
    cluster.request("DELETE", "/large-forms/a")


def test_streamed_form_cannot_exceed_a_quota(cluster):
    cluster.request("PUT", "/limited", headers={"X-Container-Meta-Quota-Bytes": "100000"})
    fields = signed_fields(Signer(ADMIN, cluster.key(ADMIN)), "/limited", {"key": "a"})
    response = post(Client(cluster.address, None), "/limited", fields, bytes(500_000))
    assert (response.code, b"quota" in response.body) == ("EntityTooLarge", True)
    assert cluster.request("HEAD", "/limited/a")[0] == 404


def test_aws_and_s3cmd_configure_a_website(cluster, tmp_path):
    aws, client = s3.Aws(cluster, tmp_path).command, s3.S3cmd(cluster, tmp_path)

    def s3cmd(*arguments):
        start = [str(python_with("s3").parent / "s3cmd"), "--config", str(tmp_path / "s3cfg")]
        return client.command.output([*start, *arguments, "s3://blog"])

    host, page = "blog.s3-website.localhost", tmp_path / "index.html"
    page.write_text("home")
    aws.output(["s3", "mb", "s3://blog"])
    aws.output(["s3", "cp", str(page), "s3://blog/", "--acl", "public-read"])
    aws.output(["s3", "cp", str(page), "s3://blog/old", "--acl", "public-read", "--website-redirect", "/"])
    aws.output(["s3", "website", "s3://blog", "--index-document", "index.html"])
    assert [visit(cluster, host), visit(cluster, host, "/old")] == [(200, "home"), (301, "/")]
    assert "Index document:   index.html" in s3cmd("ws-info")
    s3cmd("ws-create", "--ws-index=start.html", "--ws-error=index.html")
    assert visit(cluster, host) == (403, "home")
    s3cmd("ws-delete")
    assert visit(cluster, host)[0] == 404


def test_aws_transfers_archived_objects_and_swift_listings_keep_their_hash(cluster, tmp_path):
    aws, source = s3.Aws(cluster, tmp_path).command, tmp_path / "source"
    source.write_text("content")
    aws.output(["s3", "mb", "s3://cold"])
    aws.output(["s3", "cp", str(source), "s3://cold/a", "--storage-class", "GLACIER"])
    assert aws.output(["s3", "cp", "s3://cold/a", "-"]) == "content"
    aws.output(["s3", "sync", "s3://cold", str(tmp_path / "copy"), "--force-glacier-transfer"])
    assert (tmp_path / "copy" / "a").read_text() == "content"
    (row,) = json.loads(cluster.request("GET", "/cold", query="?format=json")[2])
    assert (row["hash"], row["storage_class"]) == (hashlib.md5(b"content").hexdigest(), "GLACIER")
