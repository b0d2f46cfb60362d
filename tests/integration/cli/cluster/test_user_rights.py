"""The rights that objstore user add grants and reports, in a directory whose cluster is not running."""

import pytest

from tests.support.cluster import objstore


@pytest.fixture(scope="module")
def user(tmp_path_factory):
    root = tmp_path_factory.mktemp("rights") / "cluster"
    assert objstore("init", root, "--nodes", 1, "--replicas", 1, "--part-power", 4)[0] == 0
    return lambda action, *words: objstore("user", action, root, *words)


def test_the_default_is_reported(user):
    code, _, error = user("add", "photos:ann")
    assert code == 0 and "added photos:ann: administrator of the account photos" in error


def test_rights_and_keys_end_with_the_user(user):
    code, output, _ = user("add", "app", "--read", "s3://logs/, photos", "--write", "photos", "--secrets")
    rights, key_id, secret = output.splitlines()
    assert code == 0 and "added admin:app: may read the bucket logs; may read and write the bucket photos" in rights
    assert user("secret", key_id.split()[-1])[1].strip() == secret.split()[-1]
    assert user("groups", "app", "--read", "a b")[0] == 0
    assert "admin:app  .read:a%20b\n" in user("list")[1]

    assert user("remove", "app")[0] == 0
    _, output, _ = user("add", "app", "--read", "other")
    assert "admin:app  .read:other\n" in user("list")[1]
    assert user("secret", key_id.split()[-1])[0] == 1
    assert user("secret", output.splitlines()[1].split()[-1])[1].strip() not in output


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["add", "bob"], "expected ACCOUNT:USER, or a name together with --read"),
        (["add", "nobody:bob", "--read", "a"], "there is no account nobody"),
        (["add", "bob", "--read", "a", "--group", ".admin"], "grants more than --read and --write"),
        (["add", "bob", "--read", ",".join(map(str, range(101)))], "the limit for one user is 100"),
        (["add", "admin", "--read", "a"], "admin:admin already exists"),
        (["remove", "admin"], "names several users"),
        (["remove", "admin:admin", "--read", "a"], "apply only to user add and user groups"),
    ],
)
def test_a_refused_command_changes_nothing(user, words, message):
    before = user("list")
    code, _, error = user(*words)
    assert code != 0 and message in error
    assert user("list") == before
