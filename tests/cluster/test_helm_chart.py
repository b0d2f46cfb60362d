"""The Helm chart passes helm's checks, and its objects fit each other and the options of `objstore up`."""

import argparse
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib.metadata import version

import pytest

from objstore.cli.cluster import up
from tests.support.helm_chart import CHART, container, helm, pod_names, render, stateful_set

pytestmark = pytest.mark.long

EVERYTHING = {
    "nodes": 5,
    "auth": {"existingSecret": "mine"},
    "tls": {"existingSecret": "certificate"},
    "buckets": ["one", "two:public"],
    "encryptTraffic": True,
    "antiAffinity": "preferred",
}


def variables(objects):
    return {each["name"]: each["value"] for each in container(objects)["env"]}


def test_the_chart_passes_lint():
    done = helm("lint", "--strict", CHART)
    assert done.returncode == 0, done.stdout


def test_the_default_release():
    objects = render({})
    spec = stateful_set(objects)["spec"]
    pod, headless = spec["template"]["spec"], objects[f"Service/{spec['serviceName']}"]["spec"]
    assert variables(objects)["OBJSTORE_PEERS"] == ",".join(pod_names(objects).values())
    assert (spec["replicas"], spec["podManagementPolicy"]) == (3, "Parallel")
    assert (headless["clusterIP"], headless["publishNotReadyAddresses"]) == ("None", True)
    assert (pod["enableServiceLinks"], pod["securityContext"]["runAsUser"]) == (False, 10001)
    assert container(objects)["securityContext"]["readOnlyRootFilesystem"]
    assert container(objects)["image"] == f"objstore:{version('objstore')}"
    budget = objects["PodDisruptionBudget/store-objstore"]["spec"]
    client = objects["Service/store-objstore"]["spec"]
    for selector in budget["selector"]["matchLabels"], headless["selector"], client["selector"]:
        assert selector.items() <= spec["template"]["metadata"]["labels"].items()
    assert list(pod["affinity"]["podAntiAffinity"]) == ["requiredDuringSchedulingIgnoredDuringExecution"]


def test_only_a_pod_anti_affinity_replaces_that_of_the_chart():
    def affinity(rules):
        return stateful_set(render({"affinity": rules}))["spec"]["template"]["spec"]["affinity"]

    nodes, own = {"nodeAffinity": {"a": "b"}}, {"podAntiAffinity": {"a": "b"}}
    assert affinity(nodes) == affinity({}) | nodes and affinity(own) == own


@pytest.mark.parametrize("settings", [(), ("--set", "auth.accessKey=owner,auth.secretKey=a-secret-key")])
def test_a_rendering_without_a_cluster_generates_no_secrets(settings):
    done = helm("template", CHART, *settings)
    assert done.returncode != 0 and "set auth.existingSecret" in done.stderr


def api_group(name):
    return {"name": name, "versions": [{"groupVersion": f"{name}/v1", "version": "v1"}]}


def api_resources(version, *kinds):
    resources = [{"name": f"{each.lower()}s", "namespaced": True, "kind": each, "verbs": ["get"]} for each in kinds]
    return {"kind": "APIResourceList", "groupVersion": version, "resources": resources}


class KubernetesApi(BaseHTTPRequestHandler):
    """Responds to helm's discovery, and to its requests for the server's `secrets`."""

    def do_GET(self):
        found = {
            "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
            "/api": {"kind": "APIVersions", "versions": ["v1"]},
            "/apis": {"apiVersion": "v1", "kind": "APIGroupList", "groups": [*map(api_group, ("apps", "policy"))]},
            "/api/v1": api_resources("v1", "Secret", "Service"),
            "/apis/apps/v1": api_resources("apps/v1", "StatefulSet"),
            "/apis/policy/v1": api_resources("policy/v1", "PodDisruptionBudget"),
            "/api/v1/namespaces/data/secrets": {"apiVersion": "v1", "kind": "SecretList", "items": []},
            **{f"/api/v1/namespaces/data/secrets/{each['metadata']['name']}": each for each in self.server.secrets},
        }.get(self.path.partition("?")[0])
        body = json.dumps(found or {"apiVersion": "v1", "kind": "Status", "reason": "NotFound", "code": 404}).encode()
        self.send_response(200 if found else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def test_secrets_are_generated_for_a_new_release_and_then_kept():
    def secret():
        options = "--dry-run=server", "--kube-apiserver", f"http://127.0.0.1:{server.server_port}", "--kube-token", "t"
        options += ("--disable-openapi-validation",)
        return render({"auth": {}}, *options)["Secret/store-objstore"]

    with ThreadingHTTPServer(("127.0.0.1", 0), KubernetesApi) as server:
        server.secrets = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            first = secret()
            assert secret()["data"] != first["data"]
            owner = {"meta.helm.sh/release-name": "store", "meta.helm.sh/release-namespace": "data"}
            first["metadata"]["annotations"] |= owner
            server.secrets = [first]
            assert secret()["data"] == first["data"]
        finally:
            server.shutdown()


def test_a_full_cluster_stays_in_its_service_and_a_pod_has_time_to_finish_its_requests():
    objects = render({"gracefulTimeout": 100})
    assert container(objects)["readinessProbe"]["httpGet"]["path"] == "/health/serving"
    assert variables(objects)["OBJSTORE_GRACEFUL_TIMEOUT"] == "100"
    assert stateful_set(objects)["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] == 115


def test_existing_secrets_are_mounted_and_the_probes_use_https():
    objects = render(EVERYTHING)
    volumes = stateful_set(objects)["spec"]["template"]["spec"]["volumes"]
    assert [each["secret"]["secretName"] for each in volumes if "secret" in each] == ["mine", "certificate"]
    assert not any(name.startswith("Secret/") for name in objects)
    assert {
        container(objects)[f"{kind}Probe"]["httpGet"]["scheme"] for kind in ("startup", "liveness", "readiness")
    } == {"HTTPS"}


def test_every_variable_is_a_secret_or_an_option_of_up():
    parser = argparse.ArgumentParser()
    up.add_arguments(parser)
    options = {
        f"--{name.removeprefix('OBJSTORE_').lower().replace('_', '-')}" for name in variables(render(EVERYTHING))
    }
    unknown = options - set(parser._option_string_actions)
    assert unknown == {"--cluster-secret-file", "--access-key-file", "--secret-key-file"}


@pytest.mark.parametrize("setting", ["auth.clusterSecret=short", "nodes=0", "auth.accesskey=misspelt"])
def test_invalid_values_are_refused(setting):
    done = helm("template", CHART, "--set", setting)
    assert done.returncode != 0 and "schema" in done.stderr


def test_further_volumes_are_mounted_beside_those_of_the_chart():
    volumes = [{"name": "vault", "secret": {"secretName": "token"}}, {"name": "ca", "configMap": {"name": "ca"}}]
    mounts = [{"name": "vault", "mountPath": "/run/vault", "readOnly": True}, {"name": "ca", "mountPath": "/etc/ca"}]
    plain, more = render(EVERYTHING), render(EVERYTHING | {"extraVolumes": volumes, "extraVolumeMounts": mounts})
    before, after = (stateful_set(each)["spec"]["template"]["spec"]["volumes"] for each in (plain, more))
    assert after == before + volumes
    assert container(more)["volumeMounts"] == container(plain)["volumeMounts"] + mounts


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ("extraVolumes[0].name=data", 'the name "data" is already in use'),
        ("extraVolumeMounts[0].name=valut,extraVolumeMounts[0].mountPath=/x", 'there is no volume "valut"'),
        ("extraVolumeMounts[0].name=data", "mountPath"),
    ],
)
def test_a_volume_that_kubernetes_would_refuse_is_refused(setting, message):
    done = helm("template", CHART, "--set", f"auth.existingSecret=mine,{setting}")
    assert done.returncode != 0 and message in done.stderr
