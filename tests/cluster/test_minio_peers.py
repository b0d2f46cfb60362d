"""MinIO's distributed mode: four machines with one command line, which share only the root keys."""

import shutil
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from objstore.core.ellipses import expanded
from tests.clients import tools
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import until
from tests.support.minio_start import IMAGE, MINIO, image_environ
from tests.support.namespaces import Network, why_not
from tests.support.pods import Pod

pytestmark = [pytest.mark.cluster, pytest.mark.long]
NAMES = ["node1", "node2", "node3", "node4"]
BODY = bytes(range(256)) * 8192


@pytest.mark.parametrize("drives", ["", "/d{1...2}"], ids=["one drive", "two drives"])
@pytest.mark.parametrize("store", ["objstore", "minio"])
def test_four_nodes_keep_their_data_through_a_new_password_and_a_lost_volume(store, drives, tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    program = IMAGE / "minio" if store == "objstore" else tools.from_conda_forge("minio", MINIO)
    environ = image_environ(tmp_path) | {"MINIO_ROOT_USER": "root", "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    environ |= {"OBJSTORE_PART_POWER": "4"} if store == "objstore" else {"MINIO_CI_CD": "1"}
    data = tmp_path / "data"
    data.mkdir()

    def launch(pod, password):
        volume = tmp_path / pod.hostname / "volume"
        for drive in expanded(f"{volume}{drives}"):
            Path(drive, "photos").mkdir(parents=True, exist_ok=True)
        # Only the volume outlasts a container.
        own = {"MINIO_ROOT_PASSWORD": password, "HOME": tempfile.mkdtemp(dir=tmp_path)}
        mount = ("sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"', volume, data)
        pod.launch(environ | own, *mount, program, "server", f"http://node{{1...4}}{data}{drives}")

    def succeeds(pod, password, method, target, body=b""):
        def attempt():
            assert pod.exit_code is None, pod.output()
            client = Client(("127.0.0.1", 9000), Signer("root", password))
            with suppress(OSError, AssertionError):
                response = network.call(pod.plug, client.ask, method, target, body)
                return response if response.status == 200 else None

        return until(attempt, f"{pod.hostname} serves {method} {target}", 240, 0.5)

    with Network(NAMES) as network, ExitStack() as stack:
        pods = [Pod(tmp_path, network, name, name) for name in NAMES]
        for pod in pods:
            pod.publish({name: network.address(name) for name in NAMES})
            launch(pod, "first password")
            stack.callback(pod.kill)
        succeeds(pods[1], "first password", "PUT", "/photos/a", BODY)
        assert all(succeeds(pod, "first password", "GET", "/photos/a").body == BODY for pod in pods)

        pods[0].kill()
        succeeds(pods[2], "first password", "PUT", "/photos/b", b"written by three")
        for pod in pods[1:]:
            pod.kill()
        for pod in pods:
            launch(pod, "second password")
        assert all(succeeds(pod, "second password", "GET", "/photos/b").body == b"written by three" for pod in pods)
        old = Client(("127.0.0.1", 9000), Signer("root", "first password"))
        assert {network.call(pod.plug, old.get, "/photos/a").status for pod in pods} == {403}

        pods[3].kill()
        shutil.rmtree(tmp_path / "node4/volume")
        launch(pods[3], "second password")
        assert succeeds(pods[3], "second password", "GET", "/photos/a").body == BODY
