"""The identities of a store, as values that can be compared. A secret takes no part in a comparison or a repr()."""

from dataclasses import dataclass, field

from objstore.proxy.authz.policy.minio_policies import PolicyJson

POLICY, GROUP, USER, SERVICE_ACCOUNT = "policy", "group", "user", "service account"
ROOT = ""
"""The parent of a service account that belongs to MinIO's root user, or here to the importing owner."""


@dataclass(frozen=True, slots=True)
class ImportedPolicy:
    document: PolicyJson = field(compare=False, repr=False)
    effect: str


@dataclass(frozen=True, slots=True)
class ImportedGroup:
    is_enabled: bool
    policies: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ImportedUser:
    is_enabled: bool
    policies: tuple[str, ...]
    groups: tuple[str, ...]
    secret: str = field(default="", compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class ImportedServiceAccount:
    """until_s: The time of its expiry, or 0."""

    is_enabled: bool
    parent: str
    name: str
    description: str
    until_s: int
    policy: ImportedPolicy | None
    secret: str = field(default="", compare=False, repr=False)


ImportedKey = ImportedUser | ImportedServiceAccount
ImportedEntry = ImportedPolicy | ImportedGroup | ImportedKey


@dataclass(slots=True)
class StoreIdentities:
    """Each table is by name.

    refused: The reason for each (kind, name) that objstore cannot have.
    notices: What is left out although no application will miss it.
    """

    policies: dict[str, ImportedPolicy] = field(default_factory=dict)
    groups: dict[str, ImportedGroup] = field(default_factory=dict)
    users: dict[str, ImportedUser] = field(default_factory=dict)
    service_accounts: dict[str, ImportedServiceAccount] = field(default_factory=dict)
    refused: dict[tuple[str, str], str] = field(default_factory=dict)
    notices: list[str] = field(default_factory=list)

    def entry(self, kind: str, name: str) -> ImportedEntry | None:
        if kind in (POLICY, GROUP):
            return self.policies.get(name) if kind == POLICY else self.groups.get(name)
        return self.users.get(name) if kind == USER else self.service_accounts.get(name)
