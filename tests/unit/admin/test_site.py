"""The rules of a pair of sites: the merge of ledgers, the fields of IAM directories, the roles and the messages."""

import random
from contextlib import nullcontext
from dataclasses import replace

import pytest

from objstore.admin.site import channel
from objstore.admin.site.identities import fill_directory, iam_fields
from objstore.admin.site.ledger import merged, observed, values_of
from objstore.admin.site.pairing import _refuse_conflicts
from objstore.admin.site.store import SiteError, SiteReport
from objstore.client import site_messages
from objstore.core.info import ContainerInfo
from objstore.core.site import followed_headers
from objstore.proxy.authz.iam.directory import (
    IamAccessKey,
    IamDirectory,
    IamIdentity,
    IamPolicyVersion,
    IamServiceAccount,
    ManagedPolicy,
)
from objstore.runtime.config.site import ACTIVE, PAUSED, STANDBY, SitePairing
from objstore.runtime.config.site_roles import SiteRole, role_changes

BASE = observed({}, {"a": 1, "b": 1}, 1)


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        pytest.param({"a": 2, "b": 1}, {"a": 1, "b": 3}, {"a": 2, "b": 3}, id="changes of different fields"),
        pytest.param({"a": 2, "b": 1}, {"a": 3, "b": 1}, {"a": 3, "b": 1}, id="the later epoch wins"),
        pytest.param({"b": 1}, {"a": 3, "b": 1}, {"b": 1}, id="a removal wins over the later epoch"),
        pytest.param({"b": 1}, {"a": 1, "b": 1}, {"b": 1}, id="a restored site brings nothing back"),
    ],
)
def test_concurrent_changes(first, second, expected):
    assert values_of(merged(observed(BASE, first, 1), observed(BASE, second, 2))) == expected


def test_an_empty_ledger_removes_nothing():
    assert merged({}, BASE) == merged(BASE, {}) == BASE


@pytest.mark.parametrize("seed", range(20))
def test_sites_converge_and_then_stay_silent(seed):
    chance, sites = random.Random(seed), [{}, {}]
    for _ in range(40):
        own = chance.randrange(2)
        if chance.random() < 0.3:
            sites[own] = merged(sites[own], sites[1 - own])
        else:
            values = values_of(sites[own]) | {chance.choice("abc"): chance.choice([None, 1, 2])}
            values = {name: value for name, value in values.items() if value}
            sites[own] = observed(sites[own], values, own)
            assert values_of(sites[own]) == values
    result = merged(*sites)
    assert result == merged(*reversed(sites)) == merged(result, sites[0]) == observed(result, values_of(result), 9)


def directory():
    policy = ManagedPolicy(name="Read", id="ANPA1", created_s=1, versions={"v1": IamPolicyVersion("{}", 1)})
    keys = {"K1": IamAccessKey("secret", 1), "K2": IamAccessKey("other", 2, service=IamServiceAccount("backup"))}
    bob = IamIdentity(name="Bob", id="AIDA1", created_s=1, keys=keys, groups=["staff"], inline={"own": "{}"})
    bob.attached = ["arn:aws:iam::a:policy/Read"]
    role = IamIdentity(name="r", id="OBR1", created_s=1, trust="{}", groups=["bindings"], secret="s")
    staff = IamIdentity(name="Staff", id="AGPA1", created_s=1)
    return IamDirectory("AUTH_a", "a", {"bob": bob}, {"staff": staff}, {"r": role}, {"read": policy})


def merged_directory(first, second):
    base, result = observed({}, dict(iam_fields(directory())), 1), IamDirectory("AUTH_a", "a")
    items = (observed(base, dict(iam_fields(each)), epoch) for epoch, each in enumerate((first, second), 1))
    fill_directory(result, values_of(merged(*items)))
    return result


def test_a_directory_is_rebuilt_from_its_fields():
    assert merged_directory(directory(), directory()) == directory()


def test_a_deleted_key_does_not_return_with_a_renamed_user():
    first, second = directory(), directory()
    del first.users["bob"].keys["K1"]
    second.users = {"rob": replace(second.users["bob"], name="Rob")}
    assert {name: list(user.keys) for name, user in merged_directory(first, second).users.items()} == {"rob": ["K2"]}


def test_references_to_what_the_other_site_has_deleted_are_dropped():
    first, second = directory(), directory()
    first.groups, first.policies, first.users = {}, {}, {}
    second.users["ann"] = replace(second.users["bob"], name="ann", id="AIDA2", keys={})
    [ann] = merged_directory(first, second).users.values()
    assert (ann.name, ann.groups, ann.attached) == ("ann", [], [])


@pytest.mark.parametrize(
    ("role", "other", "expected"),
    [
        (ACTIVE, SiteRole(STANDBY, 1, None, False), {}),
        (ACTIVE, SiteRole(STANDBY, 1, None, True), {"role": PAUSED}),
        (PAUSED, SiteRole(STANDBY, 1, None, False), {"role": ACTIVE}),
        (PAUSED, SiteRole(ACTIVE, 2, None, False), {"role": STANDBY, "epoch": 2}),
        (ACTIVE, SiteRole(ACTIVE, 2, 50.0, False), {"role": STANDBY, "epoch": 2, "diverged_s": 50.0, "lost_s": 50.0}),
        (ACTIVE, SiteRole(ACTIVE, 2, None, False), {"role": STANDBY, "epoch": 2, "diverged_s": 70.0, "lost_s": 70.0}),
        (ACTIVE, SiteRole(ACTIVE, 0, None, False), {}),
        (STANDBY, SiteRole(STANDBY, 3, None, True), {"epoch": 3}),
    ],
)
def test_changes_of_role(role, other, expected):
    assert role_changes(SitePairing(role, epoch=1, is_primary=True), other, 70.0) == expected


def test_of_two_sites_that_became_active_in_one_epoch_only_the_primary_stays():
    other = SiteRole(ACTIVE, 2, 1.0, False)
    changes = [role_changes(SitePairing(ACTIVE, epoch=2, is_primary=each), other, None) for each in (True, False)]
    assert [each.get("role") for each in changes] == [None, STANDBY]


def test_a_message_opens_only_with_its_secret_and_for_its_recipient():
    sealed = site_messages.seal("secret", "first", {"key": "visible?"})
    assert site_messages.unseal("secret", "first", sealed) == {"key": "visible?"}
    assert site_messages.unseal("secret", "second", sealed) is site_messages.unseal("other", "first", sealed) is None


@pytest.mark.parametrize("damage", [lambda text: text[:-6], lambda text: text[1:], lambda text: text * 40])
def test_a_damaged_token_is_refused(damage):
    token = channel.SiteToken("https://first.example.com", "0123456789abcdef", "ab" * 32)
    assert channel.SiteToken.parse(token.text()) == token
    with pytest.raises(SiteError, match="incomplete or damaged"):
        channel.SiteToken.parse(damage(token.text()))


def test_both_formats_of_versions_are_one_setting_that_release_0_4_can_apply():
    hidden = {"versions-container": "%00versions%00a%20b"}
    native = dict.fromkeys(["objstore-entries", "objstore-hidden-versions", "objstore-conversion-heartbeat"], "true")
    for sysmeta in (hidden, native, hidden | native):
        found = followed_headers(ContainerInfo(204, sysmeta=sysmeta), "a b")
        assert found == {"x-container-sysmeta-versions-container": "%00versions%00a%20b"}


def test_unknown_settings_follow_and_the_state_of_one_cluster_does_not():
    sysmeta = dict.fromkeys(["objstore-later", "objstore-keep-0a39", "objstore-replication-1", "objstore-site"], "x")
    sysmeta["objstore-imported-ids"] = "true"
    info = ContainerInfo(204, read_acl=".r:*", sync_to="//realm/a/b/c", sysmeta=sysmeta)
    assert followed_headers(info) == {"x-container-sysmeta-objstore-later": "x", "x-container-read": ".r:*"}


@pytest.mark.parametrize(("name", "advice"), [("owner_key", "OBJSTORE_ACCESS_KEY"), ("bucket a/b", "a/b; remove them")])
def test_a_conflict_between_two_clusters_names_its_remedy(name, advice):
    with pytest.raises(SiteError, match=advice):
        _refuse_conflicts({name: "one", "same": "x"}, {name: "other", "same": "x"})


@pytest.mark.parametrize(
    ("pairing", "expected_s"),
    [
        pytest.param(SitePairing(ACTIVE), 0.0, id="active"),
        pytest.param(SitePairing(STANDBY), float("inf"), id="after a planned failover"),
        pytest.param(SitePairing(STANDBY, lost_s=50.0), 50.0, id="caught up after a forced failover"),
        pytest.param(SitePairing(STANDBY, diverged_s=50.0), 50.0, id="forced under release 0.4"),
    ],
)
def test_only_holds_from_before_a_failovers_recovery_point_count_as_shared(pairing, expected_s):
    assert pairing.shared_before_s == expected_s


def _talk(ours, theirs, times=1):
    """Returns the reports of two sites after each has called the other, of which none may have gone back."""
    for _ in range(times):
        assert not ours.has_gone_back(theirs) and not theirs.has_gone_back(ours)
        ours = ours.after_contact(theirs, STANDBY, 1.0)
        theirs = theirs.after_contact(ours, ACTIVE, 1.0)
    return ours, theirs


def test_a_restored_site_notices_it_although_its_recovery_point_has_not_moved_since_the_backup():
    backup, theirs = _talk(SiteReport(received_s=5.0), SiteReport(), 3)
    theirs = _talk(backup, theirs)[1]
    theirs = theirs.after_contact(backup, ACTIVE, 2.0)  # The other site calls first.
    assert backup.has_gone_back(theirs)
    ours, theirs = _talk(replace(backup, restored_s=9.0, received_s=None), theirs, 2)
    _talk(ours, replace(theirs, refilled_s=9.0), 3)


def test_a_site_that_has_run_release_0_4_for_a_while_does_not_count_as_restored():
    ours, theirs = _talk(SiteReport(), SiteReport(), 3)
    ours = replace(ours, contact_count=0, peer_contact_count=0)
    _talk(ours, theirs.after_contact(ours, ACTIVE, 2.0), 2)


@pytest.mark.parametrize(
    ("ours", "theirs", "is_refused"),
    [
        pytest.param((False, 1), (False, 2), False, id="both have removed it"),
        pytest.param((True, 2), (False, 1), False, id="the user is the latest of its name"),
        pytest.param((True, 1), (False, 1), False, id="the user is the next one there"),
        pytest.param((True, 1), (True, 1), False, id="the same user"),
        pytest.param((True, 0), (False, 1), True, id="the other cluster has grants to a removed namesake"),
        pytest.param((True, 0), (True, 1), True, id="one line stands for two users"),
    ],
)
def test_generations_conflict_only_if_a_user_would_get_another(ours, theirs, is_refused):
    inventories = [
        ({"user_a_b": "digest"} if has_user else {}) | ({"generation_user_a_b": str(generation)} if generation else {})
        for has_user, generation in (ours, theirs)
    ]
    for pair in (inventories, inventories[::-1]):
        with pytest.raises(SiteError, match=": user_a_b;") if is_refused else nullcontext():
            _refuse_conflicts(*pair)
