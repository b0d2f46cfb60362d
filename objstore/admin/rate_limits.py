"""The operations of `objstore limit` and of the console's limits. Their results are JSON values.

Every function may raise DomainError, ConfigError or OSError.
"""

import time
from collections.abc import Iterable, Mapping
from typing import Any

from objstore.admin.configuration.catalog import SettingRefused
from objstore.admin.configuration.settings import store_entry
from objstore.admin.reports.stored_buckets import cluster_buckets
from objstore.admin.users.lookup import UserLookup, look_up_user
from objstore.admin.users.present_users import PresentUser, present_users
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.core.account_names import full_account, short_account
from objstore.core.errors import DomainError
from objstore.core.rate_limits import (
    ACCOUNT,
    ANY_USER,
    BUCKET,
    KINDS,
    LIMITS_MAX,
    NAME_MAX,
    USER,
    LimitSubject,
    RateLimit,
    limits_in,
    user_id_in,
    with_user_id,
)
from objstore.proxy.middleware.limits.throttle.table import CHECK_INTERVAL_S
from objstore.runtime.config.errors import ConfigError


def list_limits(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns the `limits`, in which 0 stands for a rate that is not limited."""
    config = read_record(directory).config
    limits = _limits_of(config)
    users = present_users(directory, [subject.name for subject in limits if subject.kind == USER])
    valid = (subject for subject in limits if not _has_ended(config, subject, users))
    return {"limits": [subject._asdict() | limits[subject]._asdict() for subject in valid]}


def change_limit(
    directory: ClusterDirectory, kind: str, name: str, rates: Mapping[str, int], author: str
) -> dict[str, Any]:
    """Changes some rates of a limit, and removes it if all are 0.

    Returns the `limit`, the `version`, the `nodes` and the `warnings`.

    rates: New values for fields of RateLimit.
    """
    if problem := RateLimit(**rates).problem():
        raise SettingRefused(problem)
    subject = _subject(directory, kind, name)
    warnings = _check_user(directory, name) if kind == USER and any(rates.values()) else []
    users = present_users(directory, [subject.name] * (kind == USER))
    present = users.get(subject.name)
    user_id = "" if kind != USER else present.id if present and present.exists else ANY_USER

    def value(config: ClusterConfig) -> str | None:
        limits = _limits_of(config)
        if subject not in limits and not any(rates.values()):
            raise SettingRefused(f"the {kind} {subject.name} has no limit; see: objstore limit list")
        if subject not in limits and len(limits) >= LIMITS_MAX:
            raise SettingRefused(f"the cluster has the maximum of {LIMITS_MAX} limits; remove one first")
        kept = RateLimit() if _has_ended(config, subject, users) else limits.get(subject, RateLimit())
        return with_user_id(kept._replace(**rates).text, user_id) or None

    options = (word for field, rate in rates.items() for word in (f"--{field}", str(rate)))
    result = store_entry(
        directory, subject.entry_name, value, author, "limit", "set", f"--{kind}", subject.name, *options
    )
    time.sleep(CHECK_INTERVAL_S)  # The proxies then have the change.
    limit = _limits_of(read_record(directory).config).get(subject, RateLimit())
    return result | {"limit": subject._asdict() | limit._asdict(), "warnings": warnings}


def _limits_of(config: ClusterConfig) -> dict[LimitSubject, RateLimit]:
    return limits_in((name, entry.value) for name, entry in config.entries.items())


def _has_ended(config: ClusterConfig, subject: LimitSubject, users: Mapping[str, PresentUser]) -> bool:
    """Returns whether a limit is that of a removed user."""
    user_id = user_id_in(config.value(subject.entry_name) or "")
    return subject.kind == USER and subject.name in users and user_id not in (ANY_USER, users[subject.name].id)


def _subject(directory: ClusterDirectory, kind: str, name: str) -> LimitSubject:
    if kind not in KINDS:
        raise SettingRefused(f"kind: expected one of {', '.join(KINDS)}")
    if not (0 < len(name) <= NAME_MAX and name.isprintable()):
        raise SettingRefused(f"expected the name of the {kind}, with up to {NAME_MAX} printable characters")
    if kind == USER:
        if not all(name.partition(":")):
            raise SettingRefused(f"{name}: expected ACCOUNT:USER, as objstore usage shows it")
        return LimitSubject.of_user(name)
    if kind == ACCOUNT:
        if ":" in name:
            raise SettingRefused(f"{name}: expected an account, which is the part of ACCOUNT:USER before the colon")
        return LimitSubject(ACCOUNT, name)
    return LimitSubject(BUCKET, _full_name(directory, name))


def _check_user(directory: ClusterDirectory, name: str) -> list[str]:
    """Returns the warnings about a name that may be unknown. Raises SettingRefused if it is only an access key."""
    try:
        found = look_up_user(directory, name)
    except ConfigError, DomainError, OSError:
        found = UserLookup(False, may_be_elsewhere=True, is_iam_unread=True)
    if found.is_user:
        return []
    if found.key_holder:
        advice = (
            f"{name.partition(':')[2]} is an access key, and limits apply to users; name {found.key_holder} instead"
        )
        if not found.may_be_elsewhere:
            raise SettingRefused(advice)
        return [advice]
    if found.is_iam_unread:
        return [f"{name} could not be looked up, so check that it is a user's name as objstore usage shows it"]
    return [f"no user {name} was found; the limit has no effect until one exists here, in LDAP or in Keystone"]


def _full_name(directory: ClusterDirectory, bucket: str) -> str:
    """Returns storage account/bucket. A name alone would let another account use up the allowance."""

    def matching(names: Iterable[str]) -> list[str]:
        return sorted(name for name in names if bucket in (name, short_account(name), name.partition("/")[2]))

    limited = [each.name for each in _limits_of(read_record(directory).config) if each.kind == BUCKET]
    if bucket in limited:
        return bucket
    stored = cluster_buckets(directory)
    found = matching(stored.creators) or matching(limited)
    if len(found) > 1:
        raise SettingRefused(
            f"several accounts have such a bucket; name one of {', '.join(map(short_account, found[:10]))}"
        )
    if found:
        return found[0]
    if stored.notes and bucket.count("/") == 1:
        account, _, name = bucket.partition("/")
        return f"{full_account(account)}/{name}"
    hint = "; not all drives were read, so name it as ACCOUNT/BUCKET" if stored.notes else ""
    raise SettingRefused(f"{bucket}: there is no such bucket{hint}")
