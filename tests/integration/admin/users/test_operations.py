"""Changes of users and access keys are logged in DIR/log/changes.log, with their author and without secrets."""

import pytest

from objstore.admin.journal import current_author
from objstore.admin.users.operations import LocalUsers
from objstore.admin.users.user_file import NewUser, UserError
from objstore.cluster.directory import ClusterDirectory
from tests.support.cluster import objstore


@pytest.fixture
def users(tmp_path):
    code, _, error = objstore("init", tmp_path / "c", "--nodes", 1, "--replicas", 1, "--port", 0, "--part-power", 4)
    assert code == 0, error
    return LocalUsers(ClusterDirectory(tmp_path / "c"), "cluster:admin")


def noted(users):
    """(author, did) of each line."""
    lines = users.directory.log_file("changes", "-").read_text().splitlines()
    return [tuple(line.partition(" author=")[2].split(" did=")) for line in lines]


def test_every_change_is_noted_with_its_author_and_no_secret(users):
    users.add(NewUser("photos", "bob", "its-key", ("friends",)))
    users.change_groups("photos", "bob", ())
    users.change_key("photos", "bob", "its-next-key")
    pair, _ = users.add_access_key("photos:bob", None, "back up")
    users.revoke_access_key(pair.id)
    users.remove("photos", "bob")
    assert [author for author, _ in noted(users)] == ['"cluster:admin"'] * 6
    assert [did for _, did in noted(users)] == [
        '"user add photos:bob --group friends"',
        '"user groups photos:bob --no-groups"',
        '"user passwd photos:bob"',
        "\"user add-key photos:bob --name 'back up'\"",
        f'"user revoke-key {pair.id}"',
        '"user remove photos:bob"',
    ]
    log = users.directory.log_file("changes", "-").read_text()
    assert "its-" not in log and pair.secret not in log


def test_a_name_forges_no_line(users):
    LocalUsers(users.directory, 'eve" did="x\n').add(NewUser("a", "b c", "k"))
    assert len(noted(users)) == 1


def test_what_was_refused_is_not_noted(users):
    with pytest.raises(UserError):
        users.remove("photos", "nobody")
    assert not users.directory.log_file("changes", "-").exists()


def test_groups_change_and_the_key_stays(users):
    users.add(NewUser("photos", "bob", "k", (".admin",)))
    assert objstore("user", "groups", users.directory.root, "photos:bob", "--group", "friends") == (0, "", "")
    found = next(user for user in users.all() if user.identity == "photos:bob")
    assert (found.key, found.groups) == ("k", ("friends",))


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [(["photos:bob"], 2, "--no-groups"), (["a:nobody", "--no-groups"], 1, "no user a:nobody")],
    ids=["none said", "nobody"],
)
def test_groups_that_cannot_be_changed_are_said(users, words, code, text):
    found, _, error = objstore("user", "groups", users.directory.root, *words)
    assert found == code and text in error


def test_the_author_of_a_command_is_who_has_called_sudo():
    assert current_author({"SUDO_USER": "ann"}) == "ann"
    assert current_author({})
