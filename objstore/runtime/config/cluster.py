"""swift.conf: the hash secrets, storage policies and limits that all servers of a cluster share.

The file is read as Latin-1, so that a secret in any encoding keeps its bytes. See doc/formats/names.md.
"""

import dataclasses
import re
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from objstore.core.events.targets import is_target_name
from objstore.core.hashing import HashSecrets
from objstore.core.limits import Limits
from objstore.core.policy import (
    CLASS_NAME,
    EC_TYPES,
    ERASURE_CODING,
    FRAGMENTS_MAX,
    LEGACY_INDEX,
    LEGACY_NAME,
    MEMORY_ENGINE,
    PACKED_ENGINE,
    POLICY_NAME,
    REPLICATION,
    SEGMENT_SIZE,
    ErasureScheme,
    Policies,
    Policy,
)
from objstore.core.traffic import TrafficMode
from objstore.core.upgrade_steps import RETIRED_KEYS, UpgradeStep
from objstore.runtime.config.errors import ConfigError, ConfigProblem, with_location
from objstore.runtime.config.inifile import IniFile, read_ini
from objstore.runtime.config.settings import (
    SettingProblem,
    Settings,
    SettingType,
    Switch,
    boolean,
    choice,
    decimal,
    names,
    number,
    setting,
    switch,
    text,
)

FILE_NAME = "swift.conf"
HASH_SECTION = "swift-hash"
LIMITS_SECTION = "swift-constraints"
OWN_SECTION = "objstore"
TRAFFIC_KEY = "cluster_traffic"
STEPS_KEY = "upgrade_steps"
POLICY_SECTION = re.compile(r"storage-policy:(?P<index>\d+)")
ENGINE_KEY = "diskfile_module"
PACKED_MODULE = "egg:objstore#packed"
_MEMORY_MODULE = "egg:objstore#testing.memory"
"""This engine loses every object when its process ends, so no message or sample offers it to operators."""
_MODULES = ("", "egg:swift#replication.fs", "egg:objstore#replication.fs", "egg:objstore#unpacking", PACKED_MODULE)
"""The values of ENGINE_KEY that mean the packed engine."""
_DEFAULT_LIMITS = Limits()
_REQUIRED_EC_KEYS = ("ec_type", "ec_num_data_fragments", "ec_num_parity_fragments")
_SEGMENT_SIZE_MAX = 64 * 1024 * 1024
"""A proxy holds a few segments in memory for each transfer."""
_FRAGMENTS = SettingType(
    lambda value: number(1, FRAGMENTS_MAX - 1).parse(value) if value else 0, number(1, FRAGMENTS_MAX - 1).expected
)


class RecordingSettings(NamedTuple):
    """Where the records of requests and commands go. OwnSettings describes the values."""

    audit_file: str = ""
    audit_file_bytes: int = 0
    audit_files_kept: int = 1
    audit_targets: tuple[str, ...] = ()
    bucket_log_interval_s: float = 60.0


class MinioSwitches(NamedTuple):
    """The settings minio_grants and drop_leading_slash. The value "auto" follows minio_defaults.

    They are in this file because every node, including one that joins later, must have the same values.
    """

    grants: Switch = False
    drops_leading_slash: Switch = False


@dataclass(frozen=True, slots=True)
class Cluster:
    """The content of swift.conf, and its directory, which also holds the rings."""

    swift_dir: Path
    secrets: HashSecrets
    policies: Policies
    limits: Limits
    is_strong: bool = False
    traffic: TrafficMode = TrafficMode.OPEN
    recording: RecordingSettings = RecordingSettings()
    usage_names_max: int = 0
    """0 if usage is not counted."""
    prefers_repair: bool = False
    minio: MinioSwitches = MinioSwitches()
    upgrade_steps: frozenset[UpgradeStep] = frozenset()


def steps_text(steps: Collection[UpgradeStep]) -> str:
    """Returns the value of STEPS_KEY."""
    return ", ".join(step for step in UpgradeStep if step in steps)


_STEPS = SettingType(
    lambda value: frozenset(map(UpgradeStep, names.parse(value))),
    "only steps that this release knows; a later release has upgraded the store, so run that one",
)


def _target_names(value: str) -> tuple[str, ...]:
    found = tuple(dict.fromkeys(names.parse(value)))
    if not all(map(is_target_name, found)):
        raise ValueError("a name has at most 64 letters, digits, _ and -")
    return found


@dataclass(frozen=True)
class OwnSettings(Settings):
    """Settings that are specific to objstore and that Swift ignores. They must be the same on every server."""

    consistency: str = setting(
        "available",
        choice("available", "strong"),
        "With strong, a read sees every acknowledged write, and reads and writes need a majority of a partition's "
        "primaries.",
    )
    cluster_traffic: str = setting(
        "open",
        choice(*(mode.value for mode in TrafficMode)),
        "With authenticated, both sides of a connection to a storage server prove the key in cluster.key, and with "
        "encrypted they also use TLS. With open, servers admit callers by address. optional works with each of "
        "the others, and is the step between them. Change it with `objstore traffic`.",
    )
    upgrade_steps: frozenset[UpgradeStep] = setting(
        "",
        _STEPS,
        "The steps of the upgrade that this machine has completed. Only objstore changes this line.",
        advanced=True,
    )
    prefer: str = setting(
        "clients",
        choice("clients", "repair"),
        "What comes first on a busy node. With clients, the repair of replicas, fragments and databases has a lower "
        "priority than requests. With repair, it has the same priority and never pauses.",
    )
    minio_grants: Switch = setting(
        "no",
        switch,
        "Whether policies also grant what they grant on MinIO: s3:PutObject covers tags and a canned ACL without "
        "effect, and ListBuckets shows a bucket to a user who may list a part of it. A Deny still applies. With auto, "
        "which a new cluster of `objstore server` has, it follows minio_defaults.",
    )
    drop_leading_slash: Switch = setting(
        "no",
        switch,
        "Whether both APIs ignore the slashes at the start of a key, as MinIO does. Stored keys that begin with a "
        "slash are unreachable while it is on. With auto, which a new cluster of `objstore server` has, it follows "
        "minio_defaults.",
    )
    usage: bool = setting("yes", boolean, "Count the requests and bytes of each user and bucket.")
    usage_names_max: int = setting(
        "1000", number(1, 10_000), "Number of users, and of buckets, that a node counts separately in one day."
    )
    audit_file: str = setting(
        "",
        text,
        "The file to which each node appends its audit log, as JSON lines. A relative path is in DIR/log.",
    )
    audit_file_megabytes: int = setting(
        "100", number(0), "The size at which the audit file is rotated. With 0, rotation is left to another tool."
    )
    audit_files_kept: int = setting("10", number(1, 1000), "Number of rotated audit files that are kept.")
    audit_target: tuple[str, ...] = setting(
        "",
        SettingType(_target_names, "names of event targets, separated by commas"),
        "The event targets that receive the audit log. Add them with `objstore events add`.",
    )
    bucket_log_interval: float = setting(
        "60", decimal(0.1, 3600), "Seconds for which a proxy worker collects a bucket's access log before storing it."
    )


@dataclass(frozen=True)
class HashSettings(Settings):
    """The hash secrets. Never change them once the cluster has data."""

    swift_hash_path_prefix: str = setting("", text, "A secret that is prepended to every path before hashing.")
    swift_hash_path_suffix: str = setting("", text, "A secret that is appended to every path before hashing.")


@dataclass(frozen=True)
class PolicySettings(Settings):
    """Each storage policy has one section. Its index is stored on disk and must never be reused."""

    name: str = setting("", text, "The name that clients use in X-Storage-Policy: letters, digits and dashes.")
    aliases: tuple[str, ...] = setting("", names, "Other names for the same policy.")
    policy_type: str = setting(
        REPLICATION,
        choice(REPLICATION, ERASURE_CODING),
        "How redundancy is provided. Never change it, or an ec_ setting, once the policy has objects.",
    )
    default: bool = setting(
        "no", boolean, "Use this policy for containers that request none. Exactly one policy is the default."
    )
    deprecated: bool = setting(
        "no", boolean, "Refuse new containers with this policy. Existing ones stay readable and writable."
    )
    storage_classes: tuple[str, ...] = setting(
        "", names, "The S3 storage classes whose objects this policy stores. Change them with `objstore policy`."
    )
    diskfile_module: str = setting(
        "",
        text,
        "Accepted for the sake of Swift's files. With egg:swift#replication.fs, egg:objstore#packed or nothing, the "
        "servers use the packed engine.",
        advanced=True,
    )
    ec_type: str = setting(
        "",
        dataclasses.replace(choice("", *EC_TYPES), expected=choice(*EC_TYPES).expected),
        "The code of an erasure_coding policy.",
    )
    ec_num_data_fragments: int = setting("", _FRAGMENTS, "The number of fragments that are needed to read an object.")
    ec_num_parity_fragments: int = setting(
        "",
        _FRAGMENTS,
        "The number of additional fragments. The ring needs one replica for every fragment.",
    )
    ec_object_segment_size: int = setting(
        str(SEGMENT_SIZE), number(1, _SEGMENT_SIZE_MAX), "The number of bytes of an object that are encoded together."
    )
    ec_duplication_factor: int = setting(
        "1", number(1), "The number of copies of each fragment. Only 1 is supported.", advanced=True
    )


@dataclass(frozen=True)
class LimitSettings(Settings):
    """Limits on requests. They must be the same on every server, and clients can read them at /info."""

    max_file_size: int = setting(str(_DEFAULT_LIMITS.max_file_size), number(1), "Maximum size of an object, in bytes.")
    max_meta_name_length: int = setting("128", number(1), "Maximum length of a metadata name, in bytes.")
    max_meta_value_length: int = setting("256", number(1), "Maximum length of a metadata value, in bytes.")
    max_meta_count: int = setting(
        "90", number(1), "Maximum number of metadata items on an object, container or account."
    )
    max_meta_overall_size: int = setting(
        "4096", number(1), "Maximum total size of its metadata names and values, in bytes."
    )
    max_header_size: int = setting("8192", number(1), "Maximum length of a header line, in bytes.")
    max_object_name_length: int = setting("1024", number(1), "Maximum length of an object name, in bytes.")
    max_container_name_length: int = setting("256", number(1), "Maximum length of a container name, in bytes.")
    max_account_name_length: int = setting("256", number(1), "Maximum length of an account name, in bytes.")
    container_listing_limit: int = setting("10000", number(1), "Maximum number of objects in one page of a listing.")
    account_listing_limit: int = setting("10000", number(1), "Maximum number of containers in one page of a listing.")
    extra_header_count: int = setting(
        "0", number(0), "Number of request headers allowed in addition to 160. Metadata headers do not count."
    )
    valid_api_versions: tuple[str, ...] = setting(
        "v1,v1.0", names, "The API versions with which a path may begin.", advanced=True
    )
    auto_create_account_prefix: str = setting(
        ".",
        text,
        "The first character of the names of the cluster's internal accounts. Do not change it.",
        advanced=True,
    )

    def limits(self) -> Limits:
        fields = {item.name for item in dataclasses.fields(Limits)}
        return Limits(**{name: getattr(self, name) for name in fields})


def load_cluster(swift_dir: Path) -> Cluster:
    """Reads swift.conf in a directory. Raises ConfigError with all its problems."""
    path = swift_dir / FILE_NAME
    ini = read_ini(path, encoding="latin-1")
    problems: list[ConfigProblem] = []
    secrets = _secrets(ini, problems)
    has_cleanup = UpgradeStep.CLEANUP in names.parse(_pairs(ini, OWN_SECTION).get(STEPS_KEY, ""))
    ignored = frozenset() if has_cleanup else RETIRED_KEYS
    policies = _policies(ini, ignored, problems)
    limits, invalid = LimitSettings.from_pairs(_pairs(ini, LIMITS_SECTION))
    problems += with_location(invalid, str(path), LIMITS_SECTION)
    own, invalid = OwnSettings.from_pairs(_pairs(ini, OWN_SECTION), ignore=ignored)
    problems += with_location(invalid, str(path), OWN_SECTION)
    if problems or secrets is None or policies is None:
        raise ConfigError(problems)
    is_strong, traffic = own.consistency == "strong", TrafficMode(own.cluster_traffic)
    recording = RecordingSettings(
        own.audit_file,
        own.audit_file_megabytes * 10**6,
        own.audit_files_kept,
        own.audit_target,
        own.bucket_log_interval,
    )
    rest = traffic, recording, own.usage_names_max if own.usage else 0, own.prefer == "repair"
    minio = MinioSwitches(own.minio_grants, own.drop_leading_slash)
    return Cluster(swift_dir, secrets, policies, limits.limits(), is_strong, *rest, minio, own.upgrade_steps)


def _pairs(ini: IniFile, section: str) -> dict[str, str]:
    return {key: entry.value for key, entry in ini.entries(section).items()}


def _secrets(ini: IniFile, problems: list[ConfigProblem]) -> HashSecrets | None:
    settings, invalid = HashSettings.from_pairs(_pairs(ini, HASH_SECTION))
    problems += with_location(invalid, str(ini.path), HASH_SECTION)
    try:
        return HashSecrets(
            settings.swift_hash_path_prefix.encode("latin-1"), settings.swift_hash_path_suffix.encode("latin-1")
        )
    except ValueError:
        problems.append(
            ConfigProblem(
                str(ini.path),
                HASH_SECTION,
                "swift_hash_path_suffix",
                "",
                "a secret in this key or in swift_hash_path_prefix",
                "it must be the same on every server of the cluster, and must never change",
            )
        )
        return None


def _policies(ini: IniFile, ignored: frozenset[str], problems: list[ConfigProblem]) -> Policies | None:
    before = len(problems)
    policies = []
    for section in ini.sections:
        if not section.startswith("storage-policy"):
            continue
        found = _policy(ini, section, ignored, problems)
        if found is not None:
            policies.append(found)
    if len(problems) > before:
        return None
    try:
        return Policies(policies) if policies else Policies.single()
    except ValueError as error:
        problems.append(ConfigProblem(str(ini.path), "storage-policy:*", "", "", "consistent policies", str(error)))
        return None


def _policy(ini: IniFile, section: str, ignored: frozenset[str], problems: list[ConfigProblem]) -> Policy | None:
    match = POLICY_SECTION.fullmatch(section)
    if match is None:
        problems.append(ConfigProblem(str(ini.path), section, "", "", "[storage-policy:N], where N is a whole number"))
        return None
    pairs = _pairs(ini, section)
    settings, invalid = PolicySettings.from_pairs(pairs, ignore=ignored)
    problems += with_location(invalid, str(ini.path), section)
    index = int(match["index"])
    problems += [ConfigProblem(str(ini.path), section, *problem) for problem in _name_problems(settings, index)]
    engine = MEMORY_ENGINE if settings.diskfile_module == _MEMORY_MODULE else PACKED_ENGINE
    scheme, wrong = (None, []) if invalid else _scheme(settings, pairs)
    problems += with_location(wrong, str(ini.path), section)
    return Policy(
        index,
        settings.name,
        settings.aliases,
        settings.default,
        settings.deprecated,
        settings.policy_type,
        engine,
        scheme,
        settings.storage_classes,
    )


def _scheme(settings: PolicySettings, pairs: dict[str, str]) -> tuple[ErasureScheme | None, list[SettingProblem]]:
    """Returns the erasure coding scheme of a policy, if it has a valid one, and the problems of its ec_ settings."""
    if settings.policy_type != ERASURE_CODING:
        hint = f"it requires policy_type = {ERASURE_CODING}"
        given = [key for key, value in pairs.items() if key.startswith("ec_") and value]
        return None, [SettingProblem(key, pairs[key], "no such setting in a replicated policy", hint) for key in given]
    problems = [
        SettingProblem(key, "", PolicySettings.keys()[key].metadata["kind"].expected, "erasure coding requires it")
        for key in _REQUIRED_EC_KEYS
        if not getattr(settings, key)
    ]
    if settings.ec_duplication_factor != 1:
        hint = "objstore does not support duplicated fragments; copy the objects with `objstore import`"
        problems.append(SettingProblem("ec_duplication_factor", pairs["ec_duplication_factor"], "1", hint))
    if problems:
        return None, problems
    counts = settings.ec_num_data_fragments, settings.ec_num_parity_fragments
    try:
        return ErasureScheme(*counts, settings.ec_type, settings.ec_object_segment_size), []
    except ValueError as error:
        return None, [SettingProblem("ec_num_parity_fragments", str(counts[1]), "a usable scheme", str(error))]


def _name_problems(settings: PolicySettings, index: int) -> list[tuple[str, str, str]]:
    """Returns (key, value, expected) for each problem with a policy's names or storage engine."""
    invalid = []
    for key, name in (("name", settings.name), *(("aliases", alias) for alias in settings.aliases)):
        if not POLICY_NAME.fullmatch(name):
            invalid.append((key, name, "letters, digits and dashes"))
        elif name.lower() == LEGACY_NAME.lower() and index != LEGACY_INDEX:
            invalid.append((key, name, f"another name: {LEGACY_NAME} belongs to index {LEGACY_INDEX}"))
    for name in settings.storage_classes:
        if not CLASS_NAME.fullmatch(name):
            invalid.append(("storage_classes", name, "up to 64 capital letters, digits, _ and -, but not STANDARD"))
    if settings.diskfile_module not in (*_MODULES, _MEMORY_MODULE):
        invalid.append(
            (
                "diskfile_module",
                settings.diskfile_module,
                "nothing, or egg:swift#replication.fs, or egg:objstore#packed",
            )
        )
    return invalid
