"""The list of logouts stays bounded, and never lets an ended session return."""

from objstore.cluster.configuration import console_sessions
from objstore.cluster.configuration.console_sessions import LOGOUTS_ENTRY, LoginChallenge, LogoutList
from objstore.cluster.configuration.document import VALUE_MAX, ClusterConfig


def log_in(logouts, user):
    return LoginChallenge.new(logouts).session_of(user)


def after_logouts(logouts, users):
    ended = []
    for user in users:
        ended.append(log_in(logouts, user))
        logouts = logouts.with_ended(ended[-1])
    return logouts, ended


def test_a_logout_ends_one_session():
    first, second = (log_in(LogoutList(), "a:b") for _ in range(2))
    logouts = LogoutList.load(LogoutList().with_ended(first).dump())
    assert [logouts.has(each) for each in (first, second, log_in(logouts, "a:b"))] == [True, False, False]


def test_a_user_who_fills_the_list_ends_only_that_users_earlier_sessions(monkeypatch):
    monkeypatch.setattr(console_sessions, "LOGOUTS_MAX", 30)
    other = log_in(LogoutList(), "a:other")
    logouts, ended = after_logouts(LogoutList(), ["a:b"] * 100)
    recent = log_in(logouts, "a:b")
    logouts, more = after_logouts(logouts, ["a:b"] * 10)
    assert len(logouts.ended) <= 30 and all(map(logouts.has, ended + more))
    assert not logouts.has(other) and not logouts.has(recent)


def test_many_users_displace_the_oldest_logouts_without_reviving_them(monkeypatch):
    monkeypatch.setattr(console_sessions, "LOGOUTS_MAX", 30)
    logouts, ended = after_logouts(LogoutList(), map(str, range(100)))
    recent = log_in(logouts, "a:b")
    logouts, more = after_logouts(logouts, map(str, range(10)))
    assert len(logouts.ended) <= 30 and all(map(logouts.has, ended + more)) and not logouts.has(recent)


def test_a_full_list_fits_into_an_entry_of_the_configuration():
    ids = (log_in(LogoutList(), "a:b").id for _ in range(console_sessions.LOGOUTS_MAX))
    assert len(LogoutList(10**12, dict.fromkeys(ids, 10**12)).dump()) < VALUE_MAX


def test_copies_of_the_configuration_that_have_diverged_keep_the_logouts_of_both(monkeypatch):
    monkeypatch.setattr(console_sessions, "LOGOUTS_MAX", 30)
    for common_count in (0, 29, 100):
        common, earlier = after_logouts(LogoutList(), map(str, range(common_count)))
        (one, of_one), (other, of_other) = after_logouts(common, "ab"), after_logouts(common, "cde")
        without_register = ClusterConfig().changed({LOGOUTS_ENTRY: one.dump()}, "", 1)
        of_register = without_register.changed({LOGOUTS_ENTRY: other.dump()}, "", 2)
        merged = without_register.merged(of_register)
        logouts = LogoutList.load(merged.value(LOGOUTS_ENTRY))
        assert all(map(logouts.has, earlier + of_one + of_other)) and len(logouts.ended) <= 30
        assert not logouts.has(log_in(logouts, "a"))
        assert merged == of_register.merged(without_register) == merged.merged(merged)
        assert all(merged.merged(each) == each.merged(merged) == merged for each in (without_register, of_register))
