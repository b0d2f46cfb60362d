"""Every route to a version obeys every rule of its bucket, unless the table says why not.

The tests are generated from ROUTES (routes.py), RULES and TABLE. The product's own tables of S3 operations, filters,
daemons and removal rules must all be accounted for, so a new route or rule fails a test until its cells are filled in.
"""

import json
import time
from importlib.metadata import entry_points
from itertools import product
from urllib.parse import parse_qsl

import pytest

from objstore.core.activity.access_log import access_log_line, logged_records
from objstore.core.activity.actions import s3_action, s3_selector
from objstore.core.rate_limits import BUCKET
from objstore.http.wsgi.environ import NOTE, RAW_TARGET
from objstore.http.wsgi.subrequest import call
from objstore.proxy.authz import removal
from objstore.proxy.authz.admission import AccessRoute, VersionEffect
from objstore.proxy.middleware.monitoring.activity.feed import RequestFeed
from objstore.proxy.middleware.monitoring.proxy_logging import ProxyLogging, ProxyLoggingSettings
from objstore.proxy.middleware.monitoring.usage import UsageMeter
from objstore.proxy.s3.minio_extensions import table as minio
from objstore.proxy.s3.protocol.target import SUBRESOURCES
from objstore.proxy.s3.routes import TABLES
from objstore.runtime.config.filters import PROXY_FILTERS
from objstore.storage.db.usage_ledger import UsageLedger
from tests.authorization.routes import BODY, ROUTES, Case
from tests.support.both_apis import parsed
from tests.support.lifecycle import LifecycleWorld
from tests.support.replicas import site_with_own_secrets
from tests.support.storage_nodes import StorageNodes

APPLIES = "applies"
NO_ACL = "It stores no ACL."
NO_SPACE = "It adds no version."
KEEPS_ENCRYPTION = "It stores no body."
NO_REFERENCE = "It cannot store a symlink or a manifest."
NOT_LOCKED = "A lock protects neither against reads nor against changes of tags and ACLs."
ACCEPTED = "The standby accepts what the active site has accepted."
AT_ACTIVE_SITE = "The active site has recorded and counted the client's request."
NO_CALLER = "The daemon acts on the bucket's own rule, and sends no client's request."
MOVES_LINK = "It makes an existing version current, which has its space already."

Y = APPLIES
_UPLOAD = (Y, Y, Y, Y, Y, NO_REFERENCE, Y, Y)
_SWIFT_UPLOAD = (Y, NO_ACL, Y, Y, Y, NO_REFERENCE, Y, Y)
_READ = (Y, NO_ACL, NO_SPACE, KEEPS_ENCRYPTION, NOT_LOCKED, NO_REFERENCE, Y, Y)
_REMOVAL = (Y, NO_ACL, NO_SPACE, KEEPS_ENCRYPTION, Y, NO_REFERENCE, Y, Y)
COLUMNS = ("denies", "public_access_block", "quotas", "encryption", "locks", "references", "audit", "usage")
TABLE = {
    "s3_put": _UPLOAD,
    "s3_multipart_upload": _UPLOAD,
    "s3_copy": _UPLOAD,
    "s3_form": _UPLOAD,
    "imported_version": _UPLOAD,
    "snowball": _UPLOAD,
    "swift_put": (Y, NO_ACL, Y, Y, Y, Y, Y, Y),
    "swift_copy": (Y, NO_ACL, Y, Y, Y, Y, Y, Y),
    "swift_temporary_url": _SWIFT_UPLOAD,
    "swift_form": _SWIFT_UPLOAD,
    "swift_archive": _SWIFT_UPLOAD,
    "restore": (Y, Y, Y, Y, Y, Y, Y, Y),
    "restore_of_parts": _UPLOAD,
    "swift_restore": (Y, Y, MOVES_LINK, Y, Y, Y, Y, Y),
    "replica": (Y, Y, Y, Y, Y, Y, Y, Y),
    "replica_of_parts": _UPLOAD,
    "replica_from_site": (ACCEPTED, ACCEPTED, ACCEPTED, Y, ACCEPTED, ACCEPTED, AT_ACTIVE_SITE, AT_ACTIVE_SITE),
    "s3_acl": (Y, Y, NO_SPACE, KEEPS_ENCRYPTION, NOT_LOCKED, NO_REFERENCE, Y, Y),
    "s3_tags": _READ,
    "s3_delete_tags": _READ,
    "s3_legal_hold": (*_READ[:4], "A hold may be set and lifted whatever the retention is.", *_READ[5:]),
    "s3_retention": _REMOVAL,
    "swift_post": _REMOVAL,
    "replicated_change": (Y, Y, NO_SPACE, KEEPS_ENCRYPTION, Y, NO_REFERENCE, Y, Y),
    "change_from_site": (ACCEPTED, ACCEPTED, NO_SPACE, KEEPS_ENCRYPTION, Y, NO_REFERENCE, *[AT_ACTIVE_SITE] * 2),
    "s3_get": _READ,
    "s3_get_version": _READ,
    **dict.fromkeys(("s3_head", "s3_head_version", "s3_head_earlier_state", "head_in_snapshot"), _READ),
    **dict.fromkeys(("s3_get_acl", "s3_get_attributes", "s3_get_tags", "s3_get_legal_hold", "s3_get_retention"), _READ),
    "swift_get_version": _READ,
    "source_of_copy": (*_READ[:-1], "A request counts for the bucket that it is sent to."),
    "listed_metadata": (*_READ[:-2], "Its record is that of a listing, which names no key.", Y),
    "s3_earlier_state": _READ,
    "swift_earlier_state": _READ,
    "snapshot": _READ,
    "snapshot_as_source_of_copy": (*_READ[:-1], "A request counts for the bucket that it is sent to."),
    "s3_delete_version": _REMOVAL,
    "s3_delete_objects": _REMOVAL,
    "swift_delete_version": _REMOVAL,
    "purge": (*_REMOVAL[:4], "A bucket with object lock refuses every purge.", *_REMOVAL[5:]),
    "replicated_removal": _REMOVAL,
    "removal_from_site": (ACCEPTED, NO_ACL, NO_SPACE, KEEPS_ENCRYPTION, Y, NO_REFERENCE, *[AT_ACTIVE_SITE] * 2),
    "lifecycle": (NO_CALLER, NO_ACL, NO_SPACE, KEEPS_ENCRYPTION, Y, NO_REFERENCE, NO_CALLER, NO_CALLER),
}


class World:
    """A pipeline whose requests are recorded as a proxy records them."""

    def __init__(self, nodes, folder):
        self.site, self.lifecycle = site_with_own_secrets(nodes.proxy(), min_segment_size="1"), LifecycleWorld(nodes)
        self.records, self.feed, self.ledger = [], RequestFeed(), UsageLedger(folder / "usage.db")
        self.feed.subscribe(self.records.extend)
        self._app = ProxyLogging(self.site.app, parsed(ProxyLoggingSettings), feed=self.feed)
        self.site.app = self._serve
        self.requests = set()
        """The method and the subresource of each request."""

    def _serve(self, environ, start_response):
        environ["SERVER_PROTOCOL"] = "HTTP/1.1"
        environ[RAW_TARGET] = f"{environ['PATH_INFO']}?{environ['QUERY_STRING']}"
        named = SUBRESOURCES & dict(parse_qsl(environ["QUERY_STRING"], keep_blank_values=True)).keys()
        self.requests |= {(environ["REQUEST_METHOD"], name) for name in named or [""]}
        method, response = environ["REQUEST_METHOD"], call(self._app, environ)
        body, now_s = response.read(1 << 20), time.monotonic()
        environ[NOTE](environ, (method, response.status_line, True, 0, len(body), now_s, now_s, now_s))
        start_response(response.status_line, response.header_list)
        return [body]

    def recorded(self, attempt):
        """Returns the records of the requests of a successful attempt."""
        self.feed.flush()
        self.records.clear()
        assert attempt()
        self.feed.flush()
        return list(self.records)


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as nodes:
        yield World(nodes, tmp_path_factory.mktemp("usage"))


# The rules. Each returns whether it has had its effect on the route, and checks that the route works without it.

RULES = {}


def rule(check):
    RULES[check.__name__] = check
    return check


def is_refused_while_set(case, attempt, set_rule, remove_rule):
    before = case.history()
    set_rule()
    if attempt():
        return False
    remove_rule()
    assert case.history() == before
    assert attempt()
    return True


def is_refused_by_deny(case, attempt, action, key):
    statement = {"Effect": "Deny", "Principal": "*", "Action": action, "Resource": f"arn:aws:s3:::{case.name}/{key}"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
    return is_refused_while_set(
        case, attempt, lambda: case.done("PUT", "policy", policy, key=""), lambda: case.done("DELETE", "policy", key="")
    )


@rule
def denies(world, route):
    case = Case(world)
    return is_refused_by_deny(case, route.prepare(case), route.action, "k")


@rule
def public_access_block(world, route):
    block = b"<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"
    statuses = []
    for is_blocked in (False, True):
        case = Case(world, is_public=True)
        attempt = route.prepare(case)
        if is_blocked:
            case.done("PUT", "publicAccessBlock", block, key="")
        attempt()
        statuses.append(world.site.s3(None, "GET", f"/{case.name}/k").status)
    assert statuses[0] == 200
    return statuses[1] == 403


@rule
def quotas(world, route):
    case = Case(world)
    attempt = route.prepare(case)
    used = sum(int(row[5] or 0) for row in case.history()[0])

    def set_quota(size):
        assert case.swift("POST", key="", x_container_meta_quota_bytes=str(size)).status == 204

    # A manifest uses a few hundred bytes besides its parts.
    return is_refused_while_set(case, attempt, lambda: set_quota(used + len(BODY) - 1), lambda: set_quota(4000))


@rule
def encryption(world, route):
    case = Case(world)
    attempt = route.prepare(case)
    default = (
        "<ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>"
    )
    body = f"<ServerSideEncryptionConfiguration><Rule>{default}</Rule></ServerSideEncryptionConfiguration>"
    case.done("PUT", "encryption", body.encode(), key="")
    assert attempt()
    found = case.done("GET")
    assert found.body == BODY
    return found.headers.get("x-amz-server-side-encryption") == "AES256"


@rule
def locks(world, route):
    """A new version gets the default retention, and a version with a legal hold stays as it is."""
    if route.effect is not VersionEffect.CREATE:
        results = [route.prepare(Case(world, "Locked", is_held=is_held))() for is_held in (False, True)]
        assert results[0]
        return not results[1]
    case = Case(world, "Locked")
    attempt = route.prepare(case)
    default = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>36500</Days></DefaultRetention></Rule>"
    body = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{default}</ObjectLockConfiguration>"
    case.done("PUT", "object-lock", body.encode(), key="")
    assert attempt()
    return case.done("HEAD").headers.get("x-amz-object-lock-mode") == "GOVERNANCE"


@rule
def references(world, route):
    """A symlink needs permission to read its target."""
    case = Case(world, is_link=True)
    case.put(BODY, "target")
    return is_refused_by_deny(case, route.prepare(case), "s3:GetObject", "target")


def start_logging(case):
    setting = f"<LoggingEnabled><TargetBucket>{case.name}</TargetBucket><TargetPrefix/></LoggingEnabled>"
    case.done("PUT", "logging", f"<BucketLoggingStatus>{setting}</BucketLoggingStatus>".encode(), key="")


@rule
def audit(world, route):
    """A record names the key, and so does a line of the bucket's access log."""
    case = Case(world)
    attempt = route.prepare(case)
    start_logging(case)
    logged = [each for record in world.recorded(attempt) for each, _, _ in logged_records(record)]
    return ("AUTH_main", case.name, "k") in {(each.account, each.bucket, each.key) for each in logged}


@rule
def usage(world, route):
    """Every request of the attempt counts for the bucket."""
    case, meter = Case(world), UsageMeter(world.ledger, 10_000, dict, spawn=lambda save: None)
    attempt = route.prepare(case)
    meter.count(world.recorded(lambda: case.done("HEAD", key="")))  # The bucket gets its row.
    meter.count(records := world.recorded(attempt))
    meter.save()
    return world.ledger.totals()[BUCKET][f"AUTH_main/{case.name}"][0] == 1 + len(records) > 1


def cells(*reasons):
    rows = ((name, zip(COLUMNS, row, strict=True)) for name, row in TABLE.items())
    return [(name, column) for name, row in rows for column, cell in row if cell in reasons]


@pytest.mark.parametrize("name, column", cells(APPLIES))
def test_the_rule_applies_to_the_route(world, name, column):
    assert RULES[column](world, ROUTES[name])


@pytest.mark.sampled
@pytest.mark.parametrize("name, column", cells(ACCEPTED))
def test_the_standby_accepts_what_the_active_site_has_accepted(world, name, column):
    assert not RULES[column](world, ROUTES[name])


@pytest.mark.sampled
@pytest.mark.parametrize("api", ["s3", "swift"])
@pytest.mark.parametrize(
    "method, headers", [("GET", {}), ("HEAD", {}), ("GET", {"range": "bytes=2-3"})], ids=["GET", "HEAD", "range"]
)
def test_the_access_log_has_the_size_of_the_whole_object(world, api, method, headers):
    case = Case(world)
    case.existing()
    start_logging(case)
    record = world.recorded(lambda: getattr(case, api)(method, **headers).status < 300)[-1]
    assert access_log_line(record, "main").rpartition('HTTP/1.1" ')[2].split()[3] == str(len(BODY))


@pytest.mark.parametrize("subresource", sorted(SUBRESOURCES))
def test_a_record_does_not_name_a_subresource_like_its_bucket_or_object(subresource):
    for method, level in product(("GET", "PUT", "DELETE"), ("Bucket", "Object")):
        assert s3_action(method, level, s3_selector([subresource])) != s3_action(method, level)


# Nothing is missing from the tables


def test_the_table_has_a_cell_for_every_route_and_rule():
    assert (set(TABLE), COLUMNS) == (set(ROUTES), tuple(RULES))
    assert all(len(row) == len(COLUMNS) and all(row) for row in TABLE.values())
    assert {route.kind for route in ROUTES.values()} == set(AccessRoute)
    assert {route.effect for route in ROUTES.values()} == set(VersionEffect)


UNRELATED = "It neither reaches a version on its own nor decides about one."
STORED_FORM = "It moves or repairs what is stored, which clients cannot see."
OF_OPERATIONS = {
    "PUT object ": "s3_put s3_copy imported_version",
    "GET object ": "s3_get s3_get_version s3_earlier_state snapshot",
    "HEAD object ": "s3_head s3_head_version s3_head_earlier_state head_in_snapshot",
    "DELETE object ": "s3_delete_version",
    "POST bucket delete": "s3_delete_objects",
    "POST bucket objstore-replicas": "replica replica_of_parts replicated_change replicated_removal",
    "PUT object acl": "s3_acl",
    "PUT object tagging": "s3_tags",
    "DELETE object tagging": "s3_delete_tags",
    "PUT object legal-hold": "s3_legal_hold",
    "PUT object retention": "s3_retention",
    **dict.fromkeys(("POST object uploads", "PUT object uploadId", "POST object uploadId"), "s3_multipart_upload"),
    **dict.fromkeys(("GET object uploadId", "DELETE object uploadId"), UNRELATED),
    "GET object acl": "s3_get_acl",
    "GET object attributes": "s3_get_attributes",
    "GET object legal-hold": "s3_get_legal_hold",
    "GET object retention": "s3_get_retention",
    "GET object tagging": "s3_get_tags",
}
OF_EXTENSIONS = {
    "x-amz-meta-snowball-auto-extract": "snowball",
    "x-minio-force-delete": "purge",
    "metadata": "listed_metadata",
}
OF_FILTERS = {
    "s3api": "s3_put s3_form",
    "proxy_logging": "audit usage",
    "bulk": "swift_archive",
    "tempurl": "swift_temporary_url",
    "formpost": "swift_form",
    "copy": "swift_copy source_of_copy",
    "versioned_writes": "restore swift_restore swift_earlier_state",
    "encryption": "encryption",
    "container_sync": "Swift's protocol has no user and ignores policies. Otherwise it writes as swift_put does.",
    **dict.fromkeys(("container_quotas", "account_quotas"), "quotas"),
    **dict.fromkeys(("slo", "dlo", "symlink"), "references"),
    **dict.fromkeys(("authtoken", "keystoneauth", "ldapauth", "tempauth"), "It identifies the caller of any route."),
    **dict.fromkeys(("ratelimit", "read_only", "name_check"), "It refuses requests by their path, on any route."),
    **dict.fromkeys(("keymaster", "kmip_keymaster", "kms_keymaster", "vault_keymaster"), UNRELATED),
    **dict.fromkeys(("catch_errors", "gatekeeper", "healthcheck", "memcache", "crossdomain", "etag_quoter"), UNRELATED),
    **dict.fromkeys(("cname_lookup", "domain_remap", "listing_formats", "metrics", "list_endpoints"), UNRELATED),
    **dict.fromkeys(("xprofile", "staticweb"), UNRELATED),
}
OF_DAEMONS = {
    "container-lifecycle": "lifecycle",
    "container-copier": "replica replica_from_site",
    "container-sync": OF_FILTERS["container_sync"],
    "object-expirer": "It executes the deletion for which a write with an expiry time was admitted.",
    "account-reaper": "It removes the objects of a deleted account, after the removal check.",
    **dict.fromkeys(("container-notifier", "account-upload-reaper"), UNRELATED),
    **dict.fromkeys(("container-reconciler", "container-mover", "container-sharder"), STORED_FORM),
    **dict.fromkeys(("object-reconstructor", "object-updater", "container-updater"), STORED_FORM),
    **{
        f"{kind}-{job}": STORED_FORM for kind in ("account", "container", "object") for job in ("auditor", "replicator")
    },
}
OF_REMOVAL_RULES = {"ObjectLockRule": "locks", "SnapshotRule": "It shares the removal check with locks."}


@pytest.mark.parametrize(
    "accounted, existing",
    [
        (OF_OPERATIONS, {" ".join(each) for table in TABLES for each in table if {"object", "POST"} & set(each)}),
        (OF_EXTENSIONS, {name for name, each in (minio.HEADERS | minio.PARAMETERS).items() if each.operations}),
        (OF_FILTERS, {each.name for each in PROXY_FILTERS}),
        (OF_DAEMONS, set(entry_points(group="objstore.daemon").names)),
        (OF_REMOVAL_RULES, {type(each).__name__ for each in removal.RULES}),
    ],
    ids=["S3 operations", "MinIO's extensions", "filters", "daemons", "removal rules"],
)
def test_each_part_of_the_product_names_its_routes_or_rules_or_says_why_it_has_none(accounted, existing):
    assert set(accounted) == existing
    assert {name for text in accounted.values() if not text.endswith(".") for name in text.split()} <= {*ROUTES, *RULES}


@pytest.mark.parametrize("operation", [name for name, text in OF_OPERATIONS.items() if text != UNRELATED])
def test_the_routes_of_an_s3_operation_run_it(world, operation):
    method, _, subresource = operation.split(" ")
    for name in OF_OPERATIONS[operation].split():
        attempt = ROUTES[name].prepare(Case(world))
        world.requests.clear()
        assert attempt()
        assert (method, subresource) in world.requests, name
