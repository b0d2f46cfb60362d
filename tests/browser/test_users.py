"""Managing users and access keys in the console as a cluster administrator."""

import json
import uuid

import pytest

from tests.browser.test_identities import iam_of
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import until
from tests.support.iam import allow, policy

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
    operator.ticks("All buckets of the account, with full access")
    operator.sees("This creates a new account")
    operator.sees(f"objstore user add --cluster {cluster.directory.root} '{name}' --group .admin")
    operator.presses("Create")
    _, _, user, key = shown()
    assert user == name
    until(lambda: status(name, key) == 200, "the key is good")
    operator.presses("Close")
    operator.presses(name)
    assert key not in operator.page()
    operator.presses("New password")
    operator.presses("Create new password")
    next_key = shown()[3]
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
def test_every_credential_of_a_user_is_shown_and_can_be_ended(operator, cluster, shown):
    def works(access, secret):
        return Client(cluster.address, Signer(access, secret)).get("/").status == 200

    name = f"a-{operator.number}:bob"
    operator.follows("Users")
    operator.presses("New user")
    operator.types("Name", name)
    operator.ticks("All buckets of the account, with full access")
    operator.presses("Create")
    first = shown()[:2]
    until(lambda: works(*first), "the first key works")
    operator.presses("Close")
    operator.types("Search by name or access key", name)
    until(lambda: operator.names() == [name], "the user is found")
    operator.sees("Password, 1 key")
    operator.presses(name)
    operator.presses("New password")
    operator.sees(f"So does the access key {first[0]}")
    operator.presses("Create new password")
    access, secret, _, password = shown()
    until(lambda: works(access, secret) and works(name, password) and not works(*first), "the new ones replace it")
    operator.presses("Close")
    operator.presses(name)
    operator.presses("Disable the password")
    operator.presses("Disable")
    operator.sees("None")
    until(lambda: not works(access, secret) and not works(name, password), "nothing signs any more")


@pytest.mark.long
def test_rights_are_taken_away_and_the_group_for_lists_stays(operator, cluster):
    name = f"a-{operator.number}:ann"
    cluster.add_user(name, "k", ".admin", "friends")
    operator.follows("Users")
    operator.presses(name)
    operator.presses("Change permissions")
    operator.ticks("Account owner, with full access to the account")
    operator.sees(f"objstore user groups --cluster {cluster.directory.root} {name} --group friends")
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
    operator.sees(f"objstore user add-key --cluster {cluster.directory.root} {name} --name 'back up' --expires 90d")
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
    operator.types("Account", "admin")
    operator.types("Bucket or object", "shared")
    operator.hits("TAB")
    operator.sees(f"the bucket is shared with {name}")
    operator.sees(f"objstore access s3://shared {name} --account admin")


@pytest.mark.long
def test_a_user_gets_rights_in_buckets_and_they_are_changed(operator, cluster, shown):
    name, root = f"admin:a-{operator.number}", cluster.directory.root
    for bucket in ("logs", "é <b>", "private"):
        cluster.request("PUT", f"/{bucket}")

    def statuses():
        cases = (("GET", "/logs"), ("PUT", "/logs/o"), ("PUT", "/é <b>/o"), ("GET", "/private"))
        return [cluster.request(method, path, b"", user=name)[0] for method, path in cases]

    operator.follows("Users")
    operator.presses("New user")
    assert operator.why_disabled() == "Enter a name."
    operator.types("Name", name.partition(":")[2])
    assert operator.why_disabled() == "Name a bucket, or choose another kind of access."
    operator.types("Bucket 1", "log*")
    assert "Wildcards and folders are not supported." in operator.why_disabled()
    operator.types("Bucket 1", "lgos")
    operator.presses("Create")
    operator.sees("The account admin has no bucket “lgos”.")
    operator.types("Bucket 1", "logs")
    operator.types("Bucket 2", "é <b>")
    operator.chooses_option("Rights in bucket 2", "Read and write")
    assert operator.why_disabled() == ""
    operator.types("Account", "nobody")
    assert operator.why_disabled().startswith("There is no account “nobody”.")
    operator.types("Account", "admin")
    operator.sees(f"objstore user add --cluster {root} {name} --read logs --write 'é <b>'")
    operator.presses("Create")
    key_id, secret, _, _ = shown()
    assert cluster.objstore("user", "secret", root, key_id)[1].strip() == secret
    headers = {"X-Storage-User": name, "X-Storage-Pass": cluster.key(name)}
    until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=headers)[0] == 200, "the proxy knows the user")
    assert statuses() == [204, 403, 201, 403]

    operator.presses("Close")
    operator.types("Search by name or access key", name)
    operator.sees("2 buckets")
    operator.presses(name)
    operator.sees("May read the bucket logs. May read and write the bucket é <b>.")
    operator.presses("Change permissions")
    operator.chooses_option("Rights in bucket 1", "Read and write")
    operator.types("Bucket 2", "")
    operator.ticks("Read access to all accounts")
    assert "Use one or the other." in operator.why_disabled()
    operator.ticks("Read access to all accounts")
    operator.presses("Change")
    operator.sees("1 bucket\n")
    until(lambda: statuses()[1:] == [201, 403, 403], "the new rights apply")
    assert operator.complaints() == []


@pytest.mark.long
def test_the_same_form_creates_an_iam_user_in_another_account(operator, cluster, user, shown):
    operator.follows("Users")
    operator.presses("New user")
    assert "New IAM user" not in operator.page()
    operator.types("Name", "carol")
    operator.types("Account", user.partition(":")[0])
    operator.ticks("What IAM policies and groups allow, which I add next")
    operator.presses("Create")
    key_id, _ = shown()
    operator.presses("Close")
    operator.sees("Attach a policy")
    assert iam_of(cluster, user)("ListAccessKeys", UserName="carol").all("AccessKeyId") == [key_id]
    operator.presses("Close")
    operator.types("Search by name or access key", key_id)
    until(lambda: operator.names() == [f"{user.partition(':')[0]}:carol"], "the user is found by the key")
    assert operator.complaints() == []


@pytest.mark.long
@pytest.mark.parametrize("other_accounts", [0, 50])
def test_one_page_lists_the_cluster_s_users_and_the_iam_users_of_their_accounts(operator, cluster, other_accounts):
    for number in range(other_accounts):
        cluster.add_user(f"z-{number}:owner", "k")
    account = f"a-{operator.number}"
    cluster.add_user(f"{account}:owner", "k", ".admin")
    headers = {"X-Storage-User": f"{account}:owner", "X-Storage-Pass": "k"}
    until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=headers)[0] == 200, "the proxy knows the user")
    iam = iam_of(cluster, f"{account}:owner")
    iam("CreateUser", UserName="app")
    operator.goes_to("#/cluster/users")
    if other_accounts:
        operator.sees("are not listed")
        operator.runs(
            "const { prototype } = XMLHttpRequest, { send } = prototype;"
            "prototype.send = function () { prototype.send = send; send.call(this); this.abort(); }"
        )
        operator.types("Search by name or access key", "z-1:")
        operator.sees("The connection was lost.")
        operator.presses("Try again")
        until(lambda: operator.names() == ["z-1:owner"], "the search is repeated")
    operator.types("Search by name or access key", f"{account}:")
    until(lambda: operator.names() == [f"{account}:app", f"{account}:owner"], "both kinds of user are listed")
    operator.sees("IAM policies")
    operator.presses(f"Delete {account}:app")
    operator.types("Type or paste its name to confirm", "app")
    operator.presses("Delete")
    until(lambda: operator.names() == [f"{account}:owner"], "the IAM user is gone")
    iam("GetUser", 404, UserName="app")
    assert operator.complaints() == []


@pytest.fixture
def administrator(cluster, status):
    """The name of a new administrator, whose password is "first"."""
    name = f"a-{uuid.uuid4().hex[:8]}:boss"
    cluster.add_user(name, "first", ".admin", ".reseller_admin")
    until(lambda: status(name, "first") == 200, "the proxy knows the user")
    return name


def ask_for_own_password(person, cluster, name):
    person.opens(cluster.console_url)
    person.logs_in(name, "first")
    person.follows("Users")
    person.types("Search by name or access key", name)
    person.presses(name)
    person.presses("New password")
    person.sees("This is your own user.")


@pytest.mark.long
def test_an_own_new_password_stays_visible_and_the_session_continues(person, cluster, administrator, status):
    ask_for_own_password(person, cluster, administrator)
    person.presses("Create new password")
    *_, key = until(lambda: person.runs(FIELDS), "the password is shown")
    person.sees_no("Create new password")
    until(lambda: status(administrator, "first") == 401, "the old password has ended")
    assert person.runs(FIELDS)[2:] == [administrator, key]
    person.presses("Close")
    bucket = administrator.replace(":", "-")
    person.follows("Buckets")
    person.presses("New bucket")
    person.types("Name", bucket)
    person.presses("Create")
    s3 = Client(cluster.address, Signer(administrator, key, "us-east-1"))
    until(lambda: s3.get(f"/{bucket}").status == 200, "S3 has the bucket, and accepts the password")
    person.reloads()
    person.follows("Status")
    person.sees("n1")
    assert person.complaints() == []


@pytest.mark.long
def test_a_new_password_outlasts_a_session_that_cannot_be_renewed(person, cluster, administrator):
    ask_for_own_password(person, cluster, administrator)
    person.runs("const own = fetch; fetch = (url, more) => url.includes('/auth/') ? Promise.reject() : own(url, more)")
    person.presses("Create new password")
    person.sees("Your session has ended.")
    *_, key = person.runs(FIELDS)
    person.presses("Close")
    person.reloads()
    person.logs_in(administrator, key)


@pytest.mark.long
def test_an_iam_user_cannot_end_the_own_login(person, cluster, user):
    iam = iam_of(cluster, user)
    iam("CreateUser", UserName="ann")
    iam("PutUserPolicy", UserName="ann", PolicyName="all", PolicyDocument=policy(allow("iam:*")))
    signer = iam("CreateAccessKey", UserName="ann").signer
    person.opens(cluster.console_url)
    person.logs_in(signer.access, signer.secret)
    person.follows("Users")
    person.presses("ann")
    person.sees("You are logged in with this key.")
    assert "Deactivate" not in person.page()
    person.presses("Close")
    person.presses("Delete ann")
    person.types("Type or paste its name to confirm", "ann")
    person.presses("Delete")
    person.sees("You are logged in as this user.")
    assert iam("ListAccessKeys", UserName="ann").all("AccessKeyId") == [signer.access]
    assert iam("ListUserPolicies", UserName="ann").all("member") == ["all"]


@pytest.mark.long
@pytest.mark.parametrize("dialog", ["group", "user"])
def test_a_user_of_the_default_form_joins_a_group(operator, cluster, shown, dialog):
    user, group, bucket = (f"{kind}-{operator.number}" for kind in ("a", "staff", "of-staff"))
    for name in ("logs", bucket):
        cluster.request("PUT", f"/{name}")
    operator.follows("Users")
    operator.presses("New user")
    operator.types("Name", user)
    operator.types("Bucket 1", "logs")
    operator.presses("Create")
    s3 = Client(cluster.address, Signer(*shown()[:2]))
    operator.presses("Close")
    operator.presses("Groups")
    operator.sees("the groups of the account admin")
    operator.presses("New group")
    operator.types("Name", group)
    operator.types("Bucket 1", bucket)
    operator.presses("Create")
    operator.sees("Add a user")

    def opens_user():
        operator.goes_to("#/identities")
        operator.types("Search by name or access key", f"admin:{user}")
        until(lambda: operator.names() == [f"admin:{user}"], "the user is listed once")
        operator.presses(f"admin:{user}")

    if dialog == "user":
        opens_user()
        operator.presses("Groups and policies")
    operator.presses("Add a user" if dialog == "group" else "Add to a group")
    operator.chooses_option(*(("User", user) if dialog == "group" else ("Group", group)))
    operator.presses("Add")
    until(lambda: s3.get(f"/{bucket}").status == s3.get("/logs").status == 200, "the user has both rights")
    operator.goes_to("#/")
    opens_user()
    operator.sees(f"Through IAM, the user is in the group {group}.")
    operator.presses("Groups and policies")
    operator.presses(f"Remove {group}")
    until(lambda: s3.get(f"/{bucket}").status == 403, "the group's right has ended")
    assert operator.complaints() == []
