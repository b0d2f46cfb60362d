"""The elements that each request document may have. The module is pure.

documents.parsed() refuses any other element, so no parser can ignore a condition, an action or a feature that it does
not know. A schema maps the name of each child to its own schema. A name ends in `*` if the child may be repeated.
tests/clients/test_s3_model.py compares the schemas with AWS's model.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from objstore.core.body_checksum import SIZES
from objstore.proxy.s3.protocol.errors import S3Error, not_implemented


@dataclass(frozen=True, slots=True)
class Unsupported:
    """An element of AWS's API that gets 501, unless its text is one of the values that turn the feature off."""

    feature: str
    disabled_values: tuple[str, ...] = ()


type Schema = Mapping[str, Schema | Unsupported]
TEXT: Schema = {}
"""The schema of an element that has text instead of children."""


def _texts(names: str) -> dict[str, Schema | Unsupported]:
    return dict.fromkeys(names.split(), TEXT)


_TAG = _texts("Key Value")
_CONDITIONS = _texts("Prefix ObjectSizeGreaterThan ObjectSizeLessThan")
_EVENT_HOLDS = Unsupported("event holds")
_MFA_DELETE = Unsupported("MfaDelete", ("", "Disabled"))
_ALL_VERSIONS = Unsupported(
    "removing all versions at once; use NoncurrentVersionExpiration (in mc: --noncurrent-expire-days)", ("false",)
)
_STATUS = _texts("Status")
_NOT = Unsupported("negated filters")
_DIRECTORY_BUCKETS = Unsupported("directory buckets")

SCHEMAS: Mapping[str, Schema] = {
    "AccessControlPolicy": {
        "Owner": _texts("ID DisplayName"),
        # An ACL that was read from MinIO repeats the grantee's type as an element.
        "AccessControlList": {
            "Grant*": {"Grantee": _texts("ID DisplayName URI EmailAddress Type"), "Permission": TEXT},
        },
    },
    "BucketLoggingStatus": {
        "LoggingEnabled": {
            **_texts("TargetBucket TargetPrefix"),
            "TargetGrants": Unsupported("grants on log objects", ("",)),
            "TargetObjectKeyFormat": {"SimplePrefix": TEXT, "PartitionedPrefix": _texts("PartitionDateSource")},
        },
    },
    "CORSConfiguration": {
        "CORSRule*": _texts("ID AllowedOrigin* AllowedMethod* AllowedHeader* ExposeHeader* MaxAgeSeconds"),
    },
    "CompleteMultipartUpload": {
        # Some clients send the parts as ListParts returned them, with their sizes and times.
        "Part*": _texts("PartNumber ETag Size LastModified") | {f"Checksum{name.upper()}": TEXT for name in SIZES},
    },
    "CreateBucketConfiguration": {
        "LocationConstraint": TEXT,
        "Tags": {"Tag*": _TAG},
        "Location": _DIRECTORY_BUCKETS,
        "Bucket": _DIRECTORY_BUCKETS,
    },
    "Delete": {"Object*": _texts("Key VersionId ETag LastModifiedTime Size"), "Quiet": TEXT},
    "LegalHold": _texts("Status"),
    "LifecycleConfiguration": {
        "Rule*": {
            **_texts("ID Status Prefix"),
            "Filter": {**_CONDITIONS, "Tag": _TAG, "And": {**_CONDITIONS, "Tag*": _TAG}},
            "Expiration": {**_texts("Days Date ExpiredObjectDeleteMarker"), "ExpiredObjectAllVersions": _ALL_VERSIONS},
            "DelMarkerExpiration": _ALL_VERSIONS,
            "NoncurrentVersionExpiration": _texts("NoncurrentDays NewerNoncurrentVersions"),
            "AbortIncompleteMultipartUpload": _texts("DaysAfterInitiation"),
            # The parser refuses transitions, after it has validated their dates.
            "Transition*": _texts("Days Date StorageClass"),
            "NoncurrentVersionTransition*": _texts("NoncurrentDays NewerNoncurrentVersions StorageClass"),
        },
    },
    "NotificationConfiguration": {
        **{
            f"{form}Configuration*": {
                **_texts(f"Id {form} Event*"),
                "Filter": {"S3Key": {"FilterRule*": _texts("Name Value")}},
                "InvocationRole": Unsupported("roles for notifications", ("",)),
            }
            for form in ("Topic", "Queue", "CloudFunction")
        },
        "EventBridgeConfiguration": Unsupported("EventBridge"),
    },
    "ObjectLockConfiguration": {
        "ObjectLockEnabled": TEXT,
        "Rule": {"DefaultRetention": {**_texts("Mode Days Years"), "DefaultEventHold": _EVENT_HOLDS}},
    },
    "OwnershipControls": {"Rule": _texts("ObjectOwnership")},
    "PublicAccessBlockConfiguration": _texts(
        "BlockPublicAcls IgnorePublicAcls BlockPublicPolicy RestrictPublicBuckets"
    ),
    "ReplicationConfiguration": {
        "Role": TEXT,
        "Rule*": {
            **_texts("ID Priority Status Prefix"),
            "Filter": {"Prefix": TEXT, "Tag": _TAG, "Not": _NOT, "And": {"Prefix": TEXT, "Tag*": _TAG, "Not": _NOT}},
            "DeleteMarkerReplication": _STATUS,
            "DeleteReplication": _STATUS,  # This is MinIO's.
            "ExistingObjectReplication": _STATUS,
            "SourceSelectionCriteria": {"ReplicaModifications": _STATUS, "SseKmsEncryptedObjects": _STATUS},
            "Destination": {
                **_texts("Bucket StorageClass"),
                "Metrics": {**_STATUS, "EventThreshold": Unsupported("events for late replicas")},
                "Account": Unsupported("another owner for replicas; the target's credentials decide it", ("",)),
                "AccessControlTranslation": Unsupported("another owner for replicas"),
                "EncryptionConfiguration": Unsupported("another key for replicas; set the destination's default"),
                "ReplicationTime": Unsupported("Replication Time Control"),
            },
        },
    },
    "Retention": {
        **_texts("Mode RetainUntilDate"),
        "EventHold": Unsupported("event holds", ("", "OFF")),
        "EventHoldDuration": _EVENT_HOLDS,
    },
    "ServerSideEncryptionConfiguration": {
        "Rule": {
            "ApplyServerSideEncryptionByDefault": _texts("SSEAlgorithm KMSMasterKeyID"),
            "BucketKeyEnabled": TEXT,
            "BlockedEncryptionTypes": _texts("EncryptionType*"),
        },
    },
    "Tagging": {"TagSet": {"Tag*": _TAG}},
    "VersioningConfiguration": {
        "Status": TEXT,
        "MfaDelete": _MFA_DELETE,
        # MinIO's clients send these.
        "MFADelete": _MFA_DELETE,
        "ExcludedPrefixes": Unsupported("prefixes without versioning"),
        "ExcludeFolders": Unsupported("folders without versioning", ("", "false")),
    },
    "WebsiteConfiguration": {
        "RedirectAllRequestsTo": _texts("HostName Protocol"),
        "IndexDocument": _texts("Suffix"),
        "ErrorDocument": _texts("Key"),
        "RoutingRules": {
            "RoutingRule*": {
                "Condition": _texts("KeyPrefixEquals HttpErrorCodeReturnedEquals"),
                "Redirect": _texts("HostName Protocol HttpRedirectCode ReplaceKeyPrefixWith ReplaceKeyWith"),
            },
        },
    },
}
"""The schema of each document, by the name of its root."""


@dataclass(slots=True)
class _OpenElement:
    name: str
    schema: Schema | Unsupported
    children: set[str] = field(default_factory=set)


class SchemaCheck:
    """Checks the elements of one document while it is being parsed. Its methods raise S3Error."""

    def __init__(self, root: str) -> None:
        self._code = "MalformedACLError" if root == "AccessControlPolicy" else "MalformedXML"
        self._open = [_OpenElement("The document", {root: SCHEMAS[root]})]

    def start(self, name: str) -> None:
        parent = self._open[-1]
        if isinstance(parent.schema, Unsupported):
            raise not_implemented(parent.schema.feature)
        schema = parent.schema.get(f"{name}*")
        if schema is None:
            schema = parent.schema.get(name)
            if schema is None:
                known = ", ".join(each.removesuffix("*") for each in parent.schema) or "text"
                raise S3Error(self._code, f"{parent.name} can contain {known}, but not {name[:64]}.")
            if name in parent.children:
                raise S3Error(self._code, f"{parent.name} can contain only one {name}.")
            parent.children.add(name)
        self._open.append(_OpenElement(name, schema))

    def text(self, text: str) -> None:
        element = self._open[-1]
        if element.schema and not isinstance(element.schema, Unsupported) and not text.isspace():
            raise S3Error(self._code, f"{element.name} must contain only elements, not text.")

    def end(self, text: str) -> None:
        """Takes the whole text of the element that ends."""
        schema = self._open.pop().schema
        if isinstance(schema, Unsupported) and text.strip() not in schema.disabled_values:
            raise not_implemented(schema.feature)
