"""The actions of IAM and STS, and those of AWS that no request here has. The module is pure.

With these lists, a misspelled action can be told from one whose feature this store lacks.

Source: docs.aws.amazon.com/service-authorization/latest/reference/
"""

from collections.abc import Mapping

from objstore.proxy.authz.policy.actions import ACCOUNT_ACTIONS, BUCKET_ACTIONS, CHANGES_ACCOUNT, OBJECT_ACTIONS

OWN_SERVICES = ("s3", "iam", "sts")
"""The services whose actions policies govern here."""
ASSUME_ROLE, ASSUME_ROLE_WITH_WEB_IDENTITY = "sts:AssumeRole", "sts:AssumeRoleWithWebIdentity"

_BY_KIND = {
    "": "ListAccountAliases",
    "group": """
        AddUserToGroup AttachGroupPolicy CreateGroup DeleteGroup DeleteGroupPolicy DetachGroupPolicy GetGroup
        GetGroupPolicy ListAttachedGroupPolicies ListGroupPolicies ListGroups PutGroupPolicy RemoveUserFromGroup
        UpdateGroup
        """,
    "mfa": "ListVirtualMFADevices",
    "oidc-provider": """
        AddClientIDToOpenIDConnectProvider CreateOpenIDConnectProvider DeleteOpenIDConnectProvider
        GetOpenIDConnectProvider ListOpenIDConnectProviderTags ListOpenIDConnectProviders
        RemoveClientIDFromOpenIDConnectProvider TagOpenIDConnectProvider UntagOpenIDConnectProvider
        UpdateOpenIDConnectProviderThumbprint
        """,
    "policy": """
        CreatePolicy CreatePolicyVersion DeletePolicy DeletePolicyVersion GetPolicy GetPolicyVersion
        ListEntitiesForPolicy ListPolicies ListPolicyTags ListPolicyVersions SetDefaultPolicyVersion TagPolicy
        UntagPolicy
        """,
    "role": """
        AttachRolePolicy CreateRole DeleteRole DeleteRolePermissionsBoundary DeleteRolePolicy DetachRolePolicy GetRole
        GetRolePolicy ListAttachedRolePolicies ListInstanceProfilesForRole ListRolePolicies ListRoleTags ListRoles
        PutRolePermissionsBoundary PutRolePolicy TagRole UntagRole UpdateAssumeRolePolicy UpdateRole
        UpdateRoleDescription
        """,
    "user": """
        AttachUserPolicy CreateAccessKey CreateUser DeleteAccessKey DeleteLoginProfile DeleteUser
        DeleteUserPermissionsBoundary DeleteUserPolicy DetachUserPolicy GetLoginProfile GetUser GetUserPolicy
        ListAccessKeys ListAttachedUserPolicies ListGroupsForUser ListMFADevices ListSSHPublicKeys
        ListServiceSpecificCredentials ListSigningCertificates ListUserPolicies ListUserTags ListUsers
        PutUserPermissionsBoundary PutUserPolicy TagUser UntagUser UpdateAccessKey UpdateUser
        """,
}
IAM_ACTIONS: Mapping[str, str] = {f"iam:{name}": kind for kind, names in _BY_KIND.items() for name in names.split()}
"""The supported actions of IAM, each with the kind of its resource as ARNs spell it, or '' if it has none."""

_UNSUPPORTED = {
    "s3": """
        AllowVendedLogDeliveryForResource AssociateAccessGrantsIdentityCenter CreateAccessGrant
        CreateAccessGrantsInstance CreateAccessGrantsLocation CreateAccessPoint CreateAccessPointForObjectLambda
        CreateJob CreateMultiRegionAccessPoint CreateStorageLensGroup DeleteAccessGrant DeleteAccessGrantsInstance
        DeleteAccessGrantsInstanceResourcePolicy DeleteAccessGrantsLocation DeleteAccessPoint
        DeleteAccessPointForObjectLambda DeleteAccessPointPolicy DeleteAccessPointPolicyForObjectLambda DeleteJobTagging
        DeleteMultiRegionAccessPoint DeleteObjectAnnotation DeleteObjectVersionAnnotation DeleteStorageLensConfiguration
        DeleteStorageLensConfigurationTagging DeleteStorageLensGroup DescribeJob DescribeMultiRegionAccessPointOperation
        DissociateAccessGrantsIdentityCenter GetAccessGrant GetAccessGrantsInstance GetAccessGrantsInstanceForPrefix
        GetAccessGrantsInstanceResourcePolicy GetAccessGrantsLocation GetAccessPoint
        GetAccessPointConfigurationForObjectLambda GetAccessPointForObjectLambda GetAccessPointPolicy
        GetAccessPointPolicyForObjectLambda GetAccessPointPolicyStatus GetAccessPointPolicyStatusForObjectLambda
        GetAccountPublicAccessBlock GetBucketDefaultStorageClass GetDataAccess GetIncompleteUpload GetJobTagging
        GetMultiRegionAccessPoint GetMultiRegionAccessPointPolicy GetMultiRegionAccessPointPolicyStatus
        GetMultiRegionAccessPointRoutes GetObjectAnnotation GetObjectVersionAnnotation
        GetObjectVersionAnnotationForReplication GetStorageLensConfiguration GetStorageLensConfigurationTagging
        GetStorageLensDashboard GetStorageLensGroup ListAccessGrants ListAccessGrantsInstances ListAccessGrantsLocations
        ListAccessPoints ListAccessPointsForObjectLambda ListCallerAccessGrants ListJobs ListMultiRegionAccessPoints
        ListObjectAnnotations ListObjectVersionAnnotations ListStorageLensConfigurations ListStorageLensGroups
        PauseReplication PutAccessGrantsInstanceResourcePolicy PutAccessPointConfigurationForObjectLambda
        PutAccessPointPolicy PutAccessPointPolicyForObjectLambda PutAccessPointPublicAccessBlock
        PutAccountPublicAccessBlock PutBucketDefaultStorageClass PutJobTagging PutMultiRegionAccessPointPolicy
        PutObjectAnnotation PutObjectVersionAnnotation PutStorageLensConfiguration PutStorageLensConfigurationTagging
        ReplicateObjectAnnotation SubmitMultiRegionAccessPointRoutes UpdateAccessGrantsLocation
        UpdateBucketMetadataAnnotationTableConfiguration UpdateBucketMetadataInventoryTableConfiguration
        UpdateBucketMetadataJournalTableConfiguration UpdateJobPriority UpdateJobStatus UpdateStorageLensGroup
        """,
    "iam": """
        AcceptDelegationRequest AcquireRole AddRoleToInstanceProfile AssociateDelegationRequest ChangePassword
        CreateAccountAlias CreateDelegationRequest CreateInstanceProfile CreateLoginProfile CreateSAMLProvider
        CreateServiceLinkedRole CreateServiceSpecificCredential CreateVirtualMFADevice CreateWorkloadIdentityProvider
        CreateWorkloadIdentityProviderOutboundSigner CreateWorkloadIdentityTemplate DeactivateMFADevice
        DeleteAccountAlias DeleteAccountPasswordPolicy DeleteCloudFrontPublicKey DeleteInstanceProfile
        DeleteSAMLProvider DeleteSSHPublicKey DeleteServerCertificate DeleteServiceLinkedRole
        DeleteServiceSpecificCredential DeleteSigningCertificate DeleteVirtualMFADevice DeleteWorkloadIdentityProvider
        DeleteWorkloadIdentityProviderOutboundSigner DeleteWorkloadIdentityProviderResourcePolicy
        DeleteWorkloadIdentityTemplate DeleteWorkloadIdentityTemplateAttestationPolicy DisableOrganizationLevelResources
        DisableOrganizationsRootCredentialsManagement DisableOrganizationsRootSessions
        DisableOutboundWebIdentityFederation DisableWorkloadIdentityProviderOutboundSigner EnableMFADevice
        EnableOrganizationLevelResources EnableOrganizationsRootCredentialsManagement EnableOrganizationsRootSessions
        EnableOutboundWebIdentityFederation EnableWorkloadIdentityProviderOutboundSigner GenerateCredentialReport
        GenerateOrganizationsAccessReport GenerateServiceLastAccessedDetails GetAccessKeyLastUsed
        GetAccountAuthorizationDetails GetAccountEmailAddress GetAccountName GetAccountPasswordPolicy
        GetAccountProperties GetAccountSummary GetCloudFrontPublicKey GetContextKeysForCustomPolicy
        GetContextKeysForPrincipalPolicy GetCredentialReport GetDelegationRequest GetHumanReadableSummary
        GetInstanceProfile GetMFADevice GetOrganizationsAccessReport GetOutboundWebIdentityFederationInfo
        GetRoleTemplateVersion GetSAMLProvider GetSSHPublicKey GetServerCertificate GetServiceLastAccessedDetails
        GetServiceLastAccessedDetailsWithEntities GetServiceLinkedRoleDeletionStatus GetWorkloadIdentityProvider
        GetWorkloadIdentityProviderDeletionStatus GetWorkloadIdentityProviderResourcePolicy GetWorkloadIdentityTemplate
        GetWorkloadIdentityTemplateAttestationPolicy ListCloudFrontPublicKeys ListDelegationRequests
        ListInstanceProfileTags ListInstanceProfiles ListMFADeviceTags ListOrganizationsFeatures
        ListPoliciesGrantingServiceAccess ListSAMLProviderTags ListSAMLProviders ListSTSRegionalEndpointsStatus
        ListServerCertificateTags ListServerCertificates ListWorkloadIdentityProviderOutboundSigners
        ListWorkloadIdentityProviderTags ListWorkloadIdentityProviders ListWorkloadIdentityTemplateTags
        ListWorkloadIdentityTemplates PassRole PutAccountProperties PutWorkloadIdentityProviderResourcePolicy
        PutWorkloadIdentityTemplateAttestationPolicy RejectDelegationRequest RemoveRoleFromInstanceProfile
        ResetServiceSpecificCredential ResyncMFADevice SendDelegationToken SetSTSRegionalEndpointStatus
        SetSecurityTokenServicePreferences SimulateCustomPolicy SimulatePrincipalPolicy TagInstanceProfile TagMFADevice
        TagSAMLProvider TagServerCertificate TagWorkloadIdentityProvider TagWorkloadIdentityTemplate
        UntagInstanceProfile UntagMFADevice UntagSAMLProvider UntagServerCertificate UntagWorkloadIdentityProvider
        UntagWorkloadIdentityTemplate UpdateAccountEmailAddress UpdateAccountName UpdateAccountPasswordPolicy
        UpdateCloudFrontPublicKey UpdateDelegationRequest UpdateLoginProfile UpdateOpenIDConnectProvider
        UpdateSAMLProvider UpdateSSHPublicKey UpdateServerCertificate UpdateServiceSpecificCredential
        UpdateSigningCertificate UpdateWorkloadIdentityProviderOutboundSigner UploadCloudFrontPublicKey
        UploadSSHPublicKey UploadServerCertificate UploadSigningCertificate
        """,
    "sts": """
        AssumeRoleWithSAML AssumeRoot DecodeAuthorizationMessage GetAccessKeyInfo GetCertificate GetDelegatedAccessToken
        GetFederationToken GetScopedCredentials GetServiceBearerToken GetTrustBundles GetWebIdentityToken
        IssueWorkloadIdentityContext SetContext SetSourceIdentity TagGetWebIdentityToken TagSession
        """,
}
UNSUPPORTED_ACTIONS = frozenset(
    f"{service}:{name}" for service, names in _UNSUPPORTED.items() for name in names.split()
) | {"s3:PutObjectFanOut"}
"""The actions of requests that are refused in any case, so that a Deny for them is fulfilled. The last is MinIO's."""

OF_BUCKETS = OBJECT_ACTIONS | BUCKET_ACTIONS
OF_IDENTITIES = OF_BUCKETS | ACCOUNT_ACTIONS | {CHANGES_ACCOUNT, ASSUME_ROLE, *IAM_ACTIONS}
OF_TRUST = frozenset({ASSUME_ROLE, ASSUME_ROLE_WITH_WEB_IDENTITY})
"""The actions for which each kind of policy is evaluated."""
