"""The `admin:` actions, which govern MinIO's admin API (proxy/s3/minio_admin/). The module is pure.

They can create users and attach policies. A policy that allows `*` and withholds `iam:*` must not grant them, so only
an Allow that names the service `admin` does.
"""

from dataclasses import replace

from objstore.proxy.authz.policy.actions import DELETE_SNAPSHOT
from objstore.proxy.authz.policy.document import AccessPolicy, PolicyPatterns, PolicyStatement

ADMIN_SERVICE = "admin:"
_NAMES = """
    AddUserToGroup AttachUserOrGroupPolicy BandwidthMonitor CancelBatchJob ConfigUpdate ConsoleLog CreatePolicy
    CreateServiceAccount CreateUser DataUsageInfo Decommission DeletePolicy DeleteUser DescribeBatchJob DisableGroup
    DisableUser EnableGroup EnableUser ExportBucketMetadata ExportIAM ForceUnlock GenerateBatchJob GetBucketQuota
    GetBucketTarget GetGroup GetPolicy GetUser Heal ImportBucketMetadata ImportIAM InspectData KMSCreateKey KMSKeyStatus
    LicenseInfo ListBatchJobs ListGroups ListServiceAccounts ListTemporaryAccounts ListTier ListUserPolicies ListUsers
    OBDInfo Profiling Prometheus Rebalance RemoveServiceAccount RemoveUserFromGroup ReplicationDiff ServerInfo
    ServerTrace ServerUpdate ServiceFreeze ServiceRestart ServiceStop SetBucketQuota SetBucketTarget SetTier
    SiteReplicationAdd SiteReplicationDisable SiteReplicationInfo SiteReplicationOperation SiteReplicationRemove
    SiteReplicationResync StartBatchJob StorageInfo TopLocksInfo UpdatePolicyAssociation UpdateServiceAccount
"""
ADMIN_ACTIONS = frozenset(ADMIN_SERVICE + name for name in _NAMES.split()) | {DELETE_SNAPSHOT}
"""MinIO's actions, including those of routes that are refused in any case, and one of objstore's."""
_SERVED = """
    AddUserToGroup AttachUserOrGroupPolicy ConfigUpdate CreatePolicy CreateServiceAccount CreateUser DataUsageInfo
    DeletePolicy DeleteSnapshot DeleteUser DisableGroup DisableUser EnableGroup EnableUser GetBucketQuota
    GetBucketTarget GetGroup GetPolicy GetUser ListGroups ListServiceAccounts ListTier ListUserPolicies ListUsers
    RemoveServiceAccount RemoveUserFromGroup ReplicationDiff ServerInfo ServerTrace ServiceRestart SetBucketQuota
    SetBucketTarget UpdatePolicyAssociation UpdateServiceAccount
"""
SERVED_ADMIN_ACTIONS = frozenset(ADMIN_SERVICE + name for name in _SERVED.split())
"""The actions that some request here has."""
_EVERYTHING = PolicyPatterns(("*",), is_inverted=False)


def for_admin_actions(policy: AccessPolicy) -> AccessPolicy:
    """Returns the statements that decide admin actions. As on MinIO, a Deny that names one has every resource."""
    return AccessPolicy(
        tuple(
            replace(each, resources=_EVERYTHING) if _names_admin(each) and not each.allows else each
            for each in policy.statements
            if _names_admin(each) or not each.allows
        )
    )


def _names_admin(statement: PolicyStatement) -> bool:
    actions = statement.actions
    return not actions.is_inverted and any(each.startswith(ADMIN_SERVICE) for each in actions.patterns)
