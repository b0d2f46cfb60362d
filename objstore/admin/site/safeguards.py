"""The settings that protect data but are not in the ledger, and which a failover could therefore lose unnoticed.

Each site lists its own in its report. A standby takes over `encrypt = all`, because it would otherwise store plaintext
copies. The others depend on a site's files, targets or own buckets, so status and failover name those that it lacks.
"""

from collections.abc import Iterator, Mapping

from objstore.admin.configuration.catalog import NodeCatalog
from objstore.admin.configuration.ini_edits import IniDraft
from objstore.admin.configuration.settings import change_settings
from objstore.admin.site.store import SiteError
from objstore.cluster.directory import ClusterDirectory
from objstore.core.account_names import short_account
from objstore.core.bucket_replication.rules import own_replication
from objstore.core.http.headers import is_true
from objstore.core.info import ContainerInfo
from objstore.core.snapshots import catalog_of

ENCRYPTS_ALL = "encryption of all objects (encrypt = all)"
"""Like the other texts, this one is compared between sites, which may run different releases."""
_ENCRYPT, _DISABLE = "encryption.encrypt", "encryption.disable_encryption"
_SWITCHES = {
    "s3api.aws_bucket_defaults": "a public access block for new buckets (aws_bucket_defaults)",
    "s3api.ignore_public_acls": "IgnorePublicAcls for new buckets (ignore_public_acls)",
}


def cluster_safeguards(directory: ClusterDirectory) -> list[str]:
    """Returns the safeguards in the files of a node. Raises ConfigError."""
    node = NodeCatalog(directory, IniDraft())

    def value(name: str) -> str:
        return next((node.value(each.place) or "" for each in node.places(name)), "").strip().lower()

    encrypts = bool(node.places(_ENCRYPT)) and value(_ENCRYPT) in ("", "all") and not is_true(value(_DISABLE))
    found = {
        ENCRYPTS_ALL: encrypts,
        "an audit log (audit_file or audit_target)": value("objstore.audit_file") or value("objstore.audit_target"),
        "a delay before deleted accounts are emptied (delay_reaping)": value("account-reaper.delay_reaping").strip(
            "0."
        ),
        **{text: is_true(value(name)) for name, text in _SWITCHES.items()},
    }
    return [text for text, is_set in found.items() if is_set]


def bucket_safeguards(infos: Mapping[str, ContainerInfo]) -> Iterator[str]:
    """infos: The buckets by their names in the ledger."""
    for name, info in sorted(infos.items()):
        bucket, catalog = short_account(name.partition("/")[2]), catalog_of(info.sysmeta)
        if catalog.schedule is not None:
            yield f"a schedule of snapshots for {bucket}"
        if own_replication(info.sysmeta).enabled:
            yield f"replication rules for {bucket}"


def take_over_encryption(directory: ClusterDirectory, author: str) -> bool:
    """Makes this cluster encrypt all new objects, and returns whether that is a change. Raises DomainError."""
    if ENCRYPTS_ALL in cluster_safeguards(directory):
        return False
    if not NodeCatalog(directory, IniDraft()).places(_ENCRYPT):
        raise SiteError(
            "the active site encrypts all objects, but this one has no encryption filter; "
            "add it as in doc/operations/encryption.md"
        )
    change_settings(directory, {_ENCRYPT: "all", _DISABLE: "no"}, author)
    return True
