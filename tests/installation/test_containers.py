"""The image of the Containerfile, run by the compose files in deploy/compose."""

import http.client
import os
from contextlib import ExitStack, closing, contextmanager

import pytest

from tests.installation.podman import COMMAND_S, Podman
from tests.s3.signing import Signer
from tests.support.cluster import until
from tests.support.namespaces import why_not
from tests.support.s3 import signed_headers

pytestmark = pytest.mark.long
SIGNER = Signer("admin", "a secret of the test")
SETTINGS = {
    "OBJSTORE_SECRET_KEY": SIGNER.secret,
    "MINIO_ROOT_PASSWORD": SIGNER.secret,
    "OBJSTORE_BUCKETS": "photos,site:public",
    "OBJSTORE_CLUSTER_SECRET": "0123456789abcdef" * 4,
}
BODY = os.urandom(3_000_000)


@pytest.fixture(scope="module")
def podman(tmp_path_factory):
    if reason := why_not():
        pytest.skip(reason)
    with ExitStack() as stack:
        yield Podman(tmp_path_factory.mktemp("pod"), stack)


def request(podman, method, target, body=b"", *, port=8080, is_signed=True):
    """Sends a request to a published port, and returns the status and the body of the response."""

    def send():
        headers = signed_headers(SIGNER, f"127.0.0.1:{port}", method, target, body) if is_signed else {}
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request(method, target, body, headers)
            response = connection.getresponse()
            return response.status, response.read()

    return podman.on_host(send)


def is_healthy(podman, container):
    """Runs the image's health check. Podman needs systemd to run it regularly, so `up --wait` cannot be used."""
    try:
        podman.run("healthcheck", "run", container)
    except AssertionError:
        state = podman.inspect(container)
        assert state["State"]["Running"] and not state["RestartCount"], podman.logs(container)
        return False
    return True


@contextmanager
def project(podman, file):
    """Yields a function that runs `docker compose` on the file, and waits for healthy containers after `up`."""

    def compose(*words):
        output = podman.compose(file, SETTINGS, *words)
        if words[0] == "up":
            for container in compose("ps", "--quiet").split():
                until(lambda each=container: is_healthy(podman, each), "a healthy container", COMMAND_S, poll_s=1)
        return output

    try:
        yield compose
    finally:
        compose("down", "--volumes")


def test_one_node_runs_unprivileged_stops_cleanly_and_keeps_its_data(podman):
    with project(podman, "one-node.yml") as compose:
        compose("up", "--detach", "--no-build")
        container = compose("ps", "--quiet").strip()
        status = podman.run("exec", container, "cat", "/proc/1/status").splitlines()
        assert {"Uid:\t10001\t10001\t10001\t10001", "CapBnd:\t0000000000000000", "Seccomp:\t2"} <= set(status)
        for target in ("/photos/a", "/site/a"):
            assert request(podman, "PUT", target, BODY)[0] == 200
        assert request(podman, "GET", "/site/a", is_signed=False) == (200, BODY)
        assert request(podman, "GET", "/photos/a", is_signed=False)[0] == 403
        assert b"objstore" in request(podman, "GET", "/", port=8090, is_signed=False)[1]
        assert podman.run("exec", container, "objstore", "status", "/data").startswith("Health: OK")

        compose("stop")
        assert podman.inspect(container)["State"]["ExitCode"] == 0
        log = podman.logs(container)
        assert "/photos/a" in log
        assert not [line for line in log.splitlines() if "Traceback" in line or "not permitted" in line]
        assert SIGNER.secret not in log

        compose("down")
        compose("up", "--detach", "--no-build")
        assert request(podman, "GET", "/photos/a") == (200, BODY)


def test_three_nodes_form_a_cluster_survive_a_failure_and_are_recreated(podman):
    with project(podman, "three-nodes.yml") as compose:
        compose("up", "--detach", "--no-build")
        assert request(podman, "PUT", "/photos/a", BODY)[0] == 200
        assert request(podman, "GET", "/photos/a", port=8083) == (200, BODY)

        compose("kill", "node1")
        assert request(podman, "PUT", "/photos/b", b"written by two", port=8082)[0] == 200

        compose("down")
        compose("up", "--detach", "--no-build")
        for port in (8080, 8082, 8083):
            assert request(podman, "GET", "/photos/a", port=port) == (200, BODY)
            assert request(podman, "GET", "/photos/b", port=port) == (200, b"written by two")


def test_a_compose_file_of_minio_needs_only_another_image(podman):
    with project(podman, "from-minio.yml") as compose:
        compose("up", "--detach", "--no-build")
        assert request(podman, "PUT", "/photos/a", BODY, port=9000)[0] == 200
        assert b"objstore" in request(podman, "GET", "/", port=9001, is_signed=False)[1]
        compose("down")
        compose("up", "--detach", "--no-build")
        assert request(podman, "GET", "/photos/a", port=9000) == (200, BODY)
        container = compose("ps", "--quiet").strip()
        podman.run("exec", container, "curl", "--fail", "http://localhost:9000/minio/health/live")
        assert podman.run("exec", container, "objstore", "status").startswith("Health: OK")


@pytest.mark.parametrize("image", ["objstore", "objstore:minio"])
def test_both_images_run_minios_command_on_several_volumes(podman, image):
    volumes = [word for number in range(1, 5) for word in ("--volume", f"drive{number}:/data{number}")]
    keys = ("--env", f"MINIO_ROOT_USER={SIGNER.access}", "--env", f"MINIO_ROOT_PASSWORD={SIGNER.secret}")
    options = ("--detach", "--name", "minio", "--publish", "127.0.0.1:9000:9000", *volumes, *keys)
    try:
        for method, body, expected in (("PUT", BODY, b""), ("GET", b"", BODY)):
            podman.run(
                "run", *options, "--env", "MINIO_DEFAULT_BUCKETS=photos", image, "minio", "server", "/data{1...4}"
            )
            until(lambda: is_healthy(podman, "minio"), "a healthy container", COMMAND_S, poll_s=1)
            assert "is ready" in podman.run("exec", "minio", "mc", "ready", "local")
            assert request(podman, method, "/photos/a", body, port=9000) == (200, expected)
            podman.run("rm", "--force", "--volumes", "minio")
    finally:
        podman.run("rm", "--force", "--ignore", "--volumes", "minio")
        podman.run("volume", "rm", "--all")
