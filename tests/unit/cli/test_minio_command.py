"""The parts of `objstore server` that need no running cluster, ranges in --drives and --peers, and MinIO's drives."""

import json
import re
import subprocess
import tomllib
from pathlib import Path

import pytest

from objstore.cli.minio import equivalents, program, volumes
from objstore.cli.minio.redundancy import scheme_for
from objstore.cli.minio.variables import MinioVariables
from objstore.cluster.formation.peer_list import PeerListError, parse_peers
from objstore.cluster.policies.guarantees import scheme_text
from objstore.core.ellipses import expanded
from objstore.proxy.s3.protocol.cors_rules import default_headers
from objstore.proxy.s3.settings import S3Settings
from tests.support.cluster import objstore
from tests.support.minio_start import DEFAULT_ROOT, IMAGE


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("/d{1...3}", "/d1 /d2 /d3"),
        ("/d{1..2}", "/d1 /d2"),
        ("d{08...10}", "d08 d09 d10"),
        ("d{9...b}", "d9 da db"),
        ("n{1...2}/d{0...1}", "n1/d0 n1/d1 n2/d0 n2/d1"),
        ("../{x}", "../{x}"),
    ],
)
def test_ranges_expand(text, names):
    assert expanded(text) == names.split()


@pytest.mark.parametrize("text", ["{4...1}", "{1....4}", "{x...z}", "{1...4", "{1...999999999}", "{1...999}" * 3])
def test_a_malformed_or_huge_range_is_refused(text):
    with pytest.raises(ValueError, match="expected"):
        expanded(text)
    with pytest.raises(PeerListError, match="expected"):
        parse_peers(f"node{text}")


def test_peers_may_have_ranges():
    assert parse_peers("n{9...10}.test,m") == ("m", "n9.test", "n10.test")


@pytest.mark.parametrize(
    ("drives", "parity", "scheme"),
    [
        *(([count], None, scheme) for count, scheme in enumerate("1 2 3 2+2 3+2 3+3 4+3 4+4 5+4".split(), 1)),
        ([16], None, "12+4"),
        ([64], None, "12+4"),
        ([8], 2, "6+2"),
        ([4], 0, "1"),
        ([2], 1, "2"),
        ([1] * 2, None, "2"),
        ([1] * 3, None, "3"),
        ([1] * 4, None, "2+2"),
        ([2] * 2, None, "2+2"),
        ([2] * 4, None, "4+4"),
        ([4] * 4, None, "8+4"),  # MinIO has 12+4, with which writes would stop here when a node fails.
    ],
)
def test_the_scheme_has_minios_parity(drives, parity, scheme):
    assert scheme_text(scheme_for(drives, parity)) == scheme


def test_urls_name_the_peers_and_their_drives():
    found = volumes.parse_volumes(["https://a{1...2}:9100/d{1...2}", "https://b:9100/big"])
    assert (found.peers, found.port, found.is_https) == (["a1", "a2", "b"], 9100, True)
    assert (found.own_drives("a2"), found.own_drives("b")) == ([Path("/d1"), Path("/d2")], [Path("/big")])
    assert volumes.parse_volumes(["http://localhost/d{1...4}"]).peers == []


def test_only_folders_that_can_be_buckets_become_buckets(tmp_path):
    for name in (
        "photos",
        "seeded/inner",
        "objects",
        "settings",
        "damaged",
        "layout",
        "objstore-data",
        "lost+found",
        ".objstore",
    ):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "file").touch()
    warnings = []
    assert list(volumes.folder_buckets([tmp_path], warnings.append, has_peers=True)) == ["photos", "seeded"]
    assert len(warnings) == 1 and "seeded" in warnings[0]
    assert "objects" in volumes.folder_buckets([tmp_path], warnings.append, has_peers=False)


def test_variables_that_nothing_has_read_are_reported_without_those_of_kubernetes():
    names = "MINIO_REGION MINIO_KMS_KES_KEY_NAME MINIO_SERVICE_HOST MINIO_API_PORT_9000_TCP_ADDR MINIO_NEW"
    variables = MinioVariables(dict.fromkeys(names.split(), "x") | {"MINIO_PORT": "tcp://10.0.0.1:9000"})
    assert variables.text("MINIO_SITE_REGION", "MINIO_REGION") == "x"
    assert variables.unread() == ["MINIO_KMS_KES_KEY_NAME", "MINIO_NEW"]
    assert "encryption.md" in equivalents.warning_for("MINIO_KMS_KES_KEY_NAME")


def test_with_json_the_warnings_of_a_start_are_json_lines(tmp_path, monkeypatch):
    monkeypatch.setattr("objstore.cli.cluster.up._run", lambda *arguments: arguments[1].report_problem("of up") or 0)
    environ = {"MINIO_NEW": "x", "OBJSTORE_LOG": "files", **DEFAULT_ROOT}
    words = ("--json", "--address", "127.0.0.1:9000", "--certs-dir", tmp_path / "certs")
    code, _, error = objstore("server", tmp_path / "data", *words, environ=environ)
    lines = [json.loads(line) for line in error.splitlines()]
    assert code == 0 and {each["level"] for each in lines} == {"warning"}
    assert lines[0]["message"].startswith("the root keys") and lines[-1]["message"] == "of up"
    assert "MINIO_NEW" in lines[-2]["message"]


def test_the_pages_that_warnings_name_exist():
    text = Path(equivalents.__file__).read_text()
    pages = re.findall(r"doc/[\w/-]+\.md", text)
    assert pages and all((IMAGE.parents[1] / page).exists() for page in pages)


def test_minio_defaults_yield_to_keys_that_are_set():
    settings, problems = S3Settings.from_pairs({"minio_defaults": "yes", "allow_signature_v2": "urls"})
    assert (settings.default_cors_origins, settings.allow_signature_v2, problems) == (("*",), "urls", [])
    assert S3Settings.from_pairs({})[0].default_cors_origins == ()


@pytest.mark.parametrize(
    ("origins", "origin", "allowed", "credentials"),
    [
        ((), "https://a.test", None, None),
        (("*",), "https://a.test", "*", None),
        (("*", "https://a.test"), "https://a.test", "https://a.test", "true"),
        (("https://*", "http://*:8080"), "https://a.test", "*", None),
        (("https://*", "http://*:8080"), "http://a.test:8080", "*", None),
        (("https://*",), "http://a.test", None, None),
        (("https://*.test",), "https://a.test", "https://a.test", "true"),
        (("https://*.test",), "https://a.test.evil", None, None),
        (("https://*",), "https://a\r\nSet-Cookie: a", None, None),
    ],
)
def test_only_a_named_origin_is_reflected_with_credentials(origins, origin, allowed, credentials):
    headers = default_headers(origins, origin, "PUT")
    assert headers.get("access-control-allow-origin") == allowed
    assert headers.get("access-control-allow-credentials") == credentials


@pytest.mark.parametrize(
    ("words", "passed"),
    [
        ("up /data", "up /data"),
        ("--version", "--version"),
        ("server /data", "server /data"),
        ("minio server server", "--as-minio server server"),
        ("--certs-dir /certs server /data", "--as-minio --certs-dir /certs server /data"),
    ],
)
def test_the_entry_point_passes_both_command_lines_to_objstore(tmp_path, words, passed):
    (tmp_path / "objstore").write_text('#!/bin/sh\necho "$@"\n')
    (tmp_path / "objstore").chmod(0o755)
    command = [IMAGE / "docker-entrypoint.sh", *words.split()]
    done = subprocess.run(command, env={"PATH": f"{tmp_path}:{IMAGE}"}, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout.strip()) == (0, passed)


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("server /data --quiet", "server /data --quiet"),
        ("--compat server --quiet /data", "server --compat --quiet /data"),
        ("-S server server server", "server -S server server"),
        ("--certs-dir=/certs --json server /data", "server --certs-dir=/certs --json /data"),
        (
            "-quiet server -address :1 -console-address=:2 /data",
            "server --quiet --address :1 --console-address=:2 /data",
        ),
        ("--quiet=true --json=false server /data", "server --quiet /data"),
        ("server -- -data", "server -- -data"),
        ("--json status server", None),
        ("ls server", None),
        ("--cluster server", None),
    ],
)
def test_flags_may_precede_the_word_server_and_have_the_spellings_of_go(words, expected):
    assert program.server_command(words.split()) == (expected and expected.split())


def test_flags_that_only_tune_minio_get_a_warning_and_one_that_restricts_it_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr("objstore.cli.cluster.up._run", lambda *arguments: 0)
    environ = {"OBJSTORE_LOG": "files", "MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": "a password"}
    code, _, error = objstore("--compat", "--no-compat", "server", "--idle-timeout=1s", tmp_path, environ=environ)
    assert (code, re.findall(r"(--\S+) has no effect", error)) == (0, ["--no-compat", "--idle-timeout"])
    code, _, error = objstore("server", "--interface", "lo", tmp_path, environ=environ)
    assert code == 2 and "--interface is not supported" in error


@pytest.mark.parametrize(
    ("name", "value", "code"),
    [
        ("MINIO_API_ROOT_ACCESS", "off", 2),
        ("MINIO_API_ROOT_ACCESS", "on", 0),
        ("MINIO_POLICY_PLUGIN_URL", "http://127.0.0.1:1", 2),
        ("MINIO_POLICY_OPA_URL", "http://127.0.0.1:1", 2),
        ("MINIO_KMS_KES_ENDPOINT", "https://127.0.0.1:1", 2),
        ("MINIO_KMS_SERVER", "https://127.0.0.1:1", 2),
        ("MINIO_KMS_KES_ENDPOINT", "", 0),
    ],
)
def test_a_variable_that_protects_minio_and_would_have_no_effect_is_refused(tmp_path, monkeypatch, name, value, code):
    monkeypatch.setattr("objstore.cli.cluster.up._run", lambda *arguments: 0)
    environ = {"OBJSTORE_LOG": "files", "MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": "a password", name: value}
    result, _, error = objstore("server", tmp_path / "data", environ=environ)
    assert (result, f"{name} is not supported" in error) == (code, bool(code))


def test_the_package_does_not_install_the_name_minio():
    root = IMAGE.parents[1]
    assert "minio" not in tomllib.loads((root / "pyproject.toml").read_text())["project"]["scripts"]
    assert not (root / "bin/minio").exists()


@pytest.mark.parametrize(
    ("written", "value", "warns"),
    [
        ("hidden # note", "hidden # note", True),
        ("hidden\t#note", "hidden\t#note", True),
        ('"hidden" # note', '"hidden" # note', True),
        (" # hidden", "# hidden", True),
        ("hidden#1", "hidden#1", False),
        ("#hidden", "#hidden", False),
        ("'hidden # 1'", "hidden # 1", False),
    ],
)
def test_a_comment_after_a_secret_in_the_env_file_stays_in_it_with_a_warning(tmp_path, written, value, warns):
    (tmp_path / "env").write_text(f"# The keys # of root\nexport MINIO_ROOT_PASSWORD={written}\n")
    warnings = []
    variables = MinioVariables.load({"MINIO_CONFIG_ENV_FILE": str(tmp_path / "env")}, warnings.append)
    assert variables.exact("MINIO_ROOT_PASSWORD") == value
    assert ["line 2" in each and "MINIO_ROOT_PASSWORD" in each for each in warnings] == [True] * warns
    assert "hidden" not in "".join(warnings).replace(str(tmp_path), "")


@pytest.mark.parametrize(
    ("written", "value"),
    [
        ("/data # the big disk", "/data"),
        ("/data\t#big", "/data"),
        ('"/a /b" # two', "/a /b"),
        ("'/data'# one", "/data"),
        (" # none yet", ""),
        ("/data#1", "/data#1"),
    ],
)
@pytest.mark.parametrize("name", ["MINIO_VOLUMES", "MINIO_ROOT_USER", "MINIO_DEFAULT_BUCKETS"])
def test_a_comment_after_any_other_value_in_the_env_file_is_ignored(tmp_path, name, written, value):
    (tmp_path / "env").write_text(f"{name}={written}\n")
    variables = MinioVariables.load({"MINIO_CONFIG_ENV_FILE": str(tmp_path / "env")}, pytest.fail)
    assert variables.text(name) == value


@pytest.mark.parametrize(
    ("words", "environ", "place"),
    [
        ("server", {"MINIO_CONFIG_ENV_FILE": "env"}, "env, line 2"),
        ("server", {"MINIO_VOLUMES": "data # the big disk"}, "MINIO_VOLUMES"),
        ("server", {"MINIO_VOLUMES": "data; the big disk"}, "MINIO_VOLUMES"),
        ("server data #big disk", {}, "'#big'"),
        ("server data# big disk", {}, "'data#'"),
        ("server data", {"MINIO_DEFAULT_BUCKETS": "photos # not logs"}, "MINIO_DEFAULT_BUCKETS"),
        ("up store", {"OBJSTORE_DRIVES": "a,b # the big disks"}, "OBJSTORE_DRIVES"),
        ("up store", {"OBJSTORE_BUCKETS": "photos ; was site:public"}, "OBJSTORE_BUCKETS"),
    ],
)
def test_a_comment_that_has_become_part_of_a_variable_is_refused(tmp_path, monkeypatch, words, environ, place):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("objstore.cli.cluster.up._run", lambda *arguments: 0)
    (tmp_path / "env").write_text("\nMINIO_VOLUMES=data ; the big disk\n")
    code, _, error = objstore(*words.split(), environ=environ)
    assert code == 2 and place in error and "beginning of a comment" in error
    assert [each.name for each in tmp_path.iterdir()] == ["env"]


def test_several_hosts_never_derive_their_secret_from_default_keys(tmp_path):
    code, _, error = objstore("server", f"http://127.0.0.{{1...3}}{tmp_path}/data", environ={"HOME": str(tmp_path)})
    assert code == 78 and "set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD on each" in error
