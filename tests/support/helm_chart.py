"""Renders deploy/helm/objstore with helm, and extracts what Kubernetes would give to a pod."""

import base64
import json
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.clients import tools

CHART = Path(__file__).parents[2] / "deploy" / "helm" / "objstore"
AUTH = {"accessKey": "owner", "secretKey": "a secret key", "clusterSecret": "a cluster secret for the tests"}
_TO_JSON = """\
{{- $objects := list }}
{{- range splitList "\\n---\\n" (.Files.Get "rendered") }}{{ $objects = append $objects (fromYaml .) }}{{ end }}
{{ dict "objects" $objects | toJson }}
"""


def helm(*arguments: object) -> subprocess.CompletedProcess[str]:
    """Runs helm without a kubeconfig, so that it reaches only a server that the arguments name."""
    words = [str(tools.helm()), *map(str, arguments)]
    with tempfile.TemporaryDirectory() as home:  # helm caches what a server has told it.
        environ = {"KUBECONFIG": "/dev/null", "HOME": home}
        return subprocess.run(words, env=environ, capture_output=True, text=True, timeout=120)


def render(
    values: Mapping[str, Any], *options: object, release: str = "store", namespace: str = "data"
) -> dict[str, Any]:
    """Returns the objects of a release, by "kind/name". It has the keys in AUTH, unless the values have `auth`."""
    with tempfile.TemporaryDirectory() as folder:
        scratch = Path(folder)
        (scratch / "given.json").write_text(json.dumps({"auth": AUTH, **values}))
        done = helm("template", release, CHART, "--namespace", namespace, "--values", scratch / "given.json", *options)
        assert done.returncode == 0, done.stderr
        # The tests have no YAML parser, so a second chart converts the output with the one in helm.
        (scratch / "templates").mkdir()
        (scratch / "Chart.yaml").write_text("apiVersion: v2\nname: convert\nversion: 1.0.0\n")
        (scratch / "templates" / "objects.yaml").write_text(_TO_JSON)
        (scratch / "rendered").write_text(done.stdout)
        converted = helm("template", scratch)
    assert converted.returncode == 0, converted.stderr
    objects = json.loads(converted.stdout[converted.stdout.index("{") :])["objects"]
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in objects}


def stateful_set(objects: Mapping[str, Any]) -> Any:
    (found,) = [each for each in objects.values() if each["kind"] == "StatefulSet"]
    return found


def container(objects: Mapping[str, Any]) -> Any:
    (found,) = stateful_set(objects)["spec"]["template"]["spec"]["containers"]
    return found


def pod_names(objects: Mapping[str, Any]) -> dict[str, str]:
    """Returns the DNS name that Kubernetes gives to each pod, by the pod's host name."""
    found = stateful_set(objects)
    domain = f"{found['spec']['serviceName']}.{found['metadata']['namespace']}.svc.cluster.local"
    names = [f"{found['metadata']['name']}-{index}" for index in range(found["spec"]["replicas"])]
    return {name: f"{name}.{domain}" for name in names}


def pod_environment(objects: Mapping[str, Any], root: Path) -> dict[str, str]:
    """Writes the release's Secret where the pod mounts it, below `root`, and returns the pod's variables."""
    mounts = {each["name"]: each["mountPath"] for each in container(objects)["volumeMounts"]}
    for volume in stateful_set(objects)["spec"]["template"]["spec"]["volumes"]:
        if "secret" in volume:
            folder = root / mounts[volume["name"]].lstrip("/")
            folder.mkdir(parents=True, exist_ok=True)
            for key, value in objects[f"Secret/{volume['secret']['secretName']}"]["data"].items():
                (folder / key).write_bytes(base64.b64decode(value))
    variables = {each["name"]: each["value"] for each in container(objects)["env"]}
    return {name: f"{root}{value}" if value.startswith("/") else value for name, value in variables.items()}
