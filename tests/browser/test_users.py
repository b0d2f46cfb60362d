"""Managing users and access keys in the console as a cluster administrator."""

import json

import pytest

from tests.support.cluster import until

FIELDS = "return [...document.querySelectorAll('dialog input[readonly]')].map((each) => each.value)"


# Names begin with "a-": the page has only those rows that are in view, and other tests have made many users.


@pytest.fixture
def shown(operator):
    """What stands in fields to be copied, as soon as it does."""
    return lambda: until(lambda: operator.runs(FIELDS), "something is shown once")


@pytest.fixture
def status(cluster):
    """status(user, key): of a log-in."""
    return lambda user, key: cluster.raw_request(
        "GET", "/auth/v1.0", headers={"X-Storage-User": user, "X-Storage-Pass": key}
    )[0]


@pytest.mark.long
def test_a_user_is_made_gets_another_key_and_is_deleted(operator, cluster, shown, status):
    name = f"a-{operator.number}:<b>bob</b>"
    operator.follows("Users")
    operator.presses("New user")
    operator.types("Name", name)
    operator.sees(f"objstore user add {cluster.directory.root} '{name}' --group .admin")
    operator.presses("Create")
    user, key = shown()
    assert user == name
    until(lambda: status(name, key) == 200, "the key is good")
    operator.presses("Close")
    operator.presses(name)
    assert key not in operator.page()
    operator.presses("New key")
    operator.presses("Create new key")
    next_key = shown()[1]
    until(lambda: status(name, next_key) == 200, "the new key is good")
    assert status(name, key) == 401
    operator.presses("Close")
    operator.presses(f"Delete {name}")
    operator.types("Type or paste its name to confirm", name)
    operator.presses("Delete")
    until(lambda: name not in operator.names(), "the user is gone from the list")
    until(lambda: status(name, next_key) == 401, "the user is gone")
    log = cluster.directory.log_file("changes", "-").read_text()
    assert f'author="cluster:admin" did="user remove \'{name}\'"' in log
    assert key not in log and next_key not in log
    assert operator.complaints() == []


@pytest.mark.long
def test_rights_are_taken_away_and_the_group_for_lists_stays(operator, cluster):
    name = f"a-{operator.number}:ann"
    cluster.add_user(name, "k", ".admin", "friends")
    operator.follows("Users")
    operator.presses(name)
    operator.presses("Change permissions")
    operator.ticks("Account owner, with full access to the account")
    operator.sees(f"objstore user groups {cluster.directory.root} {name} --group friends")
    operator.presses("Change")
    operator.sees("ACLs only")
    # The rows of other users may show the same text before the change has been saved.
    until(lambda: f"{name}  friends\n" in cluster.objstore("user", "list", cluster.directory.root)[1], "it is saved")


@pytest.mark.long
def test_an_access_key_is_made_and_revoked(operator, cluster, shown):
    name = f"a-{operator.number}:eve"
    cluster.add_user(name, "k", ".admin")
    operator.follows("Users")
    operator.presses(name)
    operator.presses("New access key")
    operator.types("Description", "back up")
    operator.chooses_option("Valid for", "90 days")
    operator.sees(f"objstore user add-key {cluster.directory.root} {name} --name 'back up' --expires 90d")
    operator.presses("Create")
    key_id, secret = shown()
    assert cluster.objstore("user", "secret", cluster.directory.root, key_id)[1].strip() == secret
    operator.presses("Close")
    operator.presses(name)
    operator.sees("back up, expires")
    operator.presses(f"Revoke {key_id}")
    operator.presses("Revoke")
    until(lambda: cluster.objstore("user", "secret", cluster.directory.root, key_id)[0] == 1, "it is revoked")


@pytest.mark.long
def test_a_user_is_found_by_a_part_of_the_name_or_by_an_access_key(operator, cluster):
    name = f"a-{operator.number}:Jürgen <i>"
    cluster.add_user(name, "k", ".admin")
    key = cluster.objstore("user", "add-key", cluster.directory.root, name, "--json")[1]
    operator.follows("Users")
    field = "Search by name or access key"
    for wanted in ("Jürgen <", json.loads(key)["id"]):
        operator.types(field, wanted)
        until(lambda: operator.names() == [name], "only that user is shown")
        operator.types(field, "nobody has this name")
        operator.sees("No user or access key matches")


@pytest.mark.long
def test_nobody_deletes_who_they_are_logged_in_as(operator):
    operator.follows("Users")
    operator.presses("Delete cluster:admin")
    operator.types("Type or paste its name to confirm", "cluster:admin")
    operator.presses("Delete")
    operator.sees("ask another administrator to make this change")


@pytest.mark.long
def test_what_a_user_may_do_in_another_account(operator, cluster):
    name = f"a-{operator.number}:ann"
    cluster.add_user(name, "k", ".admin")
    cluster.request("PUT", "/shared", headers={"X-Container-Write": name})
    operator.follows("Users")
    operator.presses(name)
    operator.presses("Access")
    operator.types("Account", "AUTH_admin")
    operator.types("Bucket or object", "shared")
    operator.hits("TAB")
    operator.sees(f"the container's ACL: {name}")
    operator.sees(f"objstore access shared {name} --account AUTH_admin")
