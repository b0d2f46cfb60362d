"""The Helm chart passes helm's checks, and its objects fit each other and the options of `objstore up`."""

import argparse
import subprocess
import sys
from importlib.metadata import version
from itertools import starmap

import pytest

from objstore.cli.cluster import up
from objstore.core.wire.protocol import PROTOCOL
from tests.support.helm_chart import CHART, container, helm, pod_names, render, stateful_set
from tests.support.kubernetes_api import kubernetes_api

pytestmark = pytest.mark.long

LABEL = "objstore/protocol"
OURS = {"app.kubernetes.io/name": "objstore", "app.kubernetes.io/instance": "store"}
PODS = "/api/v1/namespaces/data/pods"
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


def test_secrets_are_generated_for_a_new_release_and_then_kept():
    with kubernetes_api() as api:

        def secret():
            return render({"auth": {}}, *api.helm_options)["Secret/store-objstore"]

        first = secret()
        assert secret()["data"] != first["data"]
        owner = {"meta.helm.sh/release-name": "store", "meta.helm.sh/release-namespace": "data"}
        first["metadata"]["annotations"] |= owner
        api.objects["/api/v1/namespaces/data/secrets/store-objstore"] = first
        assert secret()["data"] == first["data"]


def pod(ordinal, labels):
    metadata = {"name": f"store-objstore-{ordinal}", "uid": f"uid-{ordinal}", "labels": labels}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata}


def pod_labels(objects):
    return stateful_set(objects)["spec"]["template"]["metadata"]["labels"]


def of_kind(objects, kind):
    return [each for each in objects.values() if each["kind"] == kind]


def test_the_pods_are_labelled_with_the_protocol_number_of_their_image():
    assert pod_labels(render({}))[LABEL] == PROTOCOL
    assert pod_labels(render({"image": {"tag": "0.6.0"}}))[LABEL] == "none"
    assert pod_labels(render({"image": {"tag": "0.60.0"}}))[LABEL] == PROTOCOL


@pytest.mark.parametrize(
    ("running", "is_replaced"),
    [
        pytest.param([], False, id="a new release"),
        pytest.param([OURS | {LABEL: PROTOCOL}] * 3, False, id="the same number"),
        pytest.param([OURS] * 3, True, id="0.6"),
        pytest.param([OURS | {LABEL: "99"}] * 3, True, id="another number"),
        pytest.param([OURS, OURS | {LABEL: PROTOCOL}], True, id="a rolling update that is stuck"),
        pytest.param([OURS | {"app.kubernetes.io/instance": "other"}, None], False, id="pods of others"),
    ],
)
def test_all_pods_are_replaced_together_only_if_one_has_another_protocol_number(running, is_replaced):
    with kubernetes_api() as api:
        api.objects[PODS] = {"apiVersion": "v1", "kind": "PodList", "items": [*starmap(pod, enumerate(running))]}
        objects = render({}, *api.helm_options)
    for kind in ("Job", "ServiceAccount", "Role", "RoleBinding"):
        assert len(of_kind(objects, kind)) == is_replaced
    assert "updateStrategy" not in stateful_set(objects)["spec"]


def test_the_job_may_delete_only_the_nodes_and_is_not_taken_for_one():
    objects = render({"replaceAllPods": True}, release="a" * 53)
    (job,), (role,) = of_kind(objects, "Job"), of_kind(objects, "Role")
    assert [rule["resourceNames"] for rule in role["rules"] if "delete" in rule["verbs"]] == [list(pod_names(objects))]
    selector = stateful_set(objects)["spec"]["selector"]["matchLabels"]
    assert not selector.items() <= job["spec"]["template"]["metadata"]["labels"].items()
    assert len(job["metadata"]["name"]) <= 63


def test_the_job_waits_for_the_new_revision_and_deletes_only_the_pods_of_others(tmp_path):
    objects = render({"replaceAllPods": True, "nodes": 4})
    (job,) = of_kind(objects, "Job")[0]["spec"]["template"]["spec"]["containers"]
    path = "/apis/apps/v1/namespaces/data/statefulsets/store-objstore"

    def stored(objects, generation, observed, revision):
        status = {"observedGeneration": observed, "updateRevision": revision}
        return stateful_set(objects) | {"metadata": {"generation": generation}, "status": status}

    with kubernetes_api(tmp_path) as api:
        for ordinal, revision in enumerate(("old", "old", "new")):
            api.objects[f"{PODS}/store-objstore-{ordinal}"] = pod(ordinal, {"controller-revision-hash": revision})
        before = stored(render({"image": {"tag": "0.6.0"}, "nodes": 4}), 1, 1, "older")
        api.earlier[path] = [before, stored(objects, 2, 1, "older")]
        api.objects[path] = stored(objects, 2, 2, "new")
        environ = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(api.server_port)}
        words = [sys.executable, *job["command"][1:], tmp_path, *job["args"][1:]]
        subprocess.run(words, env=environ, check=True, timeout=120)
    assert api.deleted == {f"{PODS}/store-objstore-{n}": {"preconditions": {"uid": f"uid-{n}"}} for n in (0, 1)}


def test_only_the_readiness_probe_fails_while_a_pod_waits_for_an_upgrade():
    pod = container(render({}))
    assert [pod[f"{kind}Probe"]["httpGet"]["path"] for kind in ("startup", "liveness")] == ["/health/live"] * 2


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
