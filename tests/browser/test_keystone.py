"""The console of a cluster whose users are in Keystone."""

import pytest

from tests.support.cluster import Cluster
from tests.support.keystone import SERVICE_PASSWORD, keystone_process

PASSWORD = "planted-anns-password"
ACCOUNT = "/v1/AUTH_photos-id"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = Cluster(
        tmp_path_factory.mktemp("keystone") / "c", nodes=1, replicas=1, part_power=3, has_console=True
    ).init()
    with keystone_process(f"http://storage.example.com{ACCOUNT}", ann=PASSWORD) as keystone:
        pipeline = " ".join(made.setting("pipeline:main", "pipeline").split())
        made.configure("pipeline:main", "pipeline", pipeline.replace("tempauth", "authtoken keystoneauth"))
        options = {"auth_url": keystone, "username": "swift", "password": SERVICE_PASSWORD, "project_name": "service"}
        options |= {"use": "egg:objstore#authtoken", "delay_auth_decision": "yes"}
        for key, value in options.items():
            made.configure("filter:authtoken", key, value)
        made.configure("filter:keystoneauth", "use", "egg:objstore#keystoneauth")
        with made:
            yield made


@pytest.mark.long
def test_a_user_of_a_project_logs_in_and_uses_its_account(person, cluster):
    person.opens(cluster.console_url)
    person.types("Project", "photos")
    person.types("Access key or user", "ann")
    person.types("Secret key or password", "wrong")
    person.presses("Log in")
    person.sees("Incorrect user, password or project.")
    person.logs_in("ann", PASSWORD)
    person.presses("New bucket")
    person.types("Name", "album")
    person.presses("Create")
    person.follows("album")
    person.sees("No objects yet.")
    assert person.complaints() == []
