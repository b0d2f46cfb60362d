"""Each operation needs exactly the permissions in permissions.py, which agree with botocore's models."""

import hashlib
import json
import re
import subprocess
from base64 import b64encode

import pytest

from objstore.proxy.authz.policy.aws_actions import IAM_ACTIONS
from objstore.proxy.s3 import routes
from objstore.proxy.s3.iam.endpoint import ACTIONS
from objstore.proxy.s3.protocol.target import SUBRESOURCES
from tests.authorization.permissions import IAM_RESOURCES, MENTIONED, READ_HEADERS, S3_ROWS, STS_WITHOUT_PERMISSION
from tests.authorization.spellings import upload_id
from tests.authorization.world import OWNER
from tests.clients import tools
from tests.support.both_apis import USERS, Site
from tests.support.iam import Iam, allow, deny, policy, trusting
from tests.support.storage_nodes import StorageNodes

IAM_ROWS = {name: kind for kind, names in IAM_RESOURCES.items() for name in names.split()}
LOCKED = {
    "x_amz_object_lock_mode": "GOVERNANCE",
    "x_amz_object_lock_retain_until_date": "2099-01-01T00:00:00Z",
    "x_amz_object_lock_legal_hold": "ON",
    "x_amz_tagging": "env=prod",
}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as nodes:
        yield Site(nodes.proxy(consistency="strong"), USERS | {"user_main_second": "secret .admin"})


def send(site, who, method, target, body=b"", **headers):
    return site.s3(who, method, target, body, content_md5=b64encode(hashlib.md5(body).digest()).decode(), **headers)


@pytest.fixture(scope="module")
def names(site):
    """The values for the braces in a row. Another user has created the upload."""
    bucket = site.bucket(x_amz_bucket_object_lock_enabled="true")
    send(site, OWNER, "PUT", f"/{bucket}/plain")
    send(site, OWNER, "PUT", f"/{bucket}/locked", **LOCKED)
    version = send(site, OWNER, "PUT", f"/{bucket}/k").headers["x-amz-version-id"]
    return {"bucket": bucket, "version": version}


def session(site, *statements):
    return Iam(site).sts("AssumeRole", Policy=policy(*statements)).signer


def test_the_tables_have_every_operation():
    def route(row):
        method, target = row.request.split()
        path, _, query = target.partition("?")
        subresources = SUBRESOURCES & {each.partition("=")[0] for each in query.split("&")}
        return method, "service" if path == "/" else ("bucket", "object")[path.count("/") - 1], "".join(subresources)

    # AWS has no permissions for these extensions. test_replicas.py and test_snapshots.py check ours.
    extensions = "objstore-replicas", "snapshots", "snapshot-schedule"
    served = {each for table in routes.TABLES for each in table if each[2] not in extensions}
    assert set(map(route, S3_ROWS)) == served
    assert IAM_ROWS.keys() == ACTIONS.keys() == {action.removeprefix("iam:") for action in IAM_ACTIONS}
    assert all(kind in ("", IAM_ACTIONS[f"iam:{name}"]) for name, kind in IAM_ROWS.items())


@pytest.mark.parametrize("row", S3_ROWS, ids=lambda row: f"{row.operation}: {row.actions}")
def test_an_s3_operation_needs_each_of_its_actions_and_no_other(site, names, row):
    if "{upload}" in row.request:
        names = names | {"upload": upload_id(site.s3("main:second", "POST", f"/{names['bucket']}/k?uploads"))}

    def is_denied(*statements):
        headers = {name: value.format(**names) for name, value in row.headers.items()}
        answer = send(
            site, session(site, *statements), *row.request.format(**names).split(), row.body.encode(), **headers
        )
        assert answer.status < 500, answer
        return answer.status == 403 or b"<Code>AccessDenied" in answer.body

    actions = [f"s3:{name}" for name in row.actions.split()]
    assert [
        action for action in actions if not is_denied({"Effect": "Allow", "NotAction": action, "Resource": "*"})
    ] == []
    assert not is_denied(allow(actions))


@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_a_read_shows_tags_and_locks_only_with_their_permissions(site, names, method):
    bucket = names["bucket"]
    version = send(site, OWNER, "PUT", f"/{bucket}/shown", **LOCKED).headers["x-amz-version-id"]

    def shown(who, query=""):
        answer = site.s3(who, method, f"/{bucket}/shown{query}")
        assert answer.status == 200
        return READ_HEADERS.keys() & answer.headers.keys()

    assert shown(OWNER) == READ_HEADERS.keys()
    for action in {"GetObject", *READ_HEADERS.values()}:
        expected = {name for name, needed in READ_HEADERS.items() if needed == action}
        assert shown(session(site, allow(["s3:GetObject", f"s3:{action}"]))) == expected
    for action, expected in (("GetObjectTagging", set()), ("GetObjectVersionTagging", {"x-amz-tagging-count"})):
        assert shown(session(site, allow(["s3:GetObjectVersion", f"s3:{action}"])), f"?versionId={version}") == expected


def test_an_iam_operation_needs_its_own_action_on_its_resource(site):
    """No resource exists, so an authorized call fails too, but for another reason."""
    name, signer = Iam(site).user()
    caller, in_main = Iam(site, signer), "arn:aws:iam::main:"
    given = {"UserName": "u", "GroupName": "g", "RoleName": "r", "PolicyName": "p", "Url": "https://o.example"}
    given |= {"PolicyArn": f"{in_main}policy/p", "PermissionsBoundary": f"{in_main}policy/p"}
    given["OpenIDConnectProviderArn"] = f"{in_main}oidc-provider/o.example"
    resources = {kind: f"{in_main}{kind}/{kind[0]}*" if kind else "*" for kind in IAM_RESOURCES}
    for operation, kind in IAM_ROWS.items():
        refused = caller.attempt(operation, **given)["Message"]
        assert re.search(f"perform iam:{operation} on {re.escape(resources[kind][:-1])}", refused), refused
    statements = [
        allow([f"iam:{each}" for each in names.split()], resources[kind]) for kind, names in IAM_RESOURCES.items()
    ]
    Iam(site)("PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
    assert [operation for operation in IAM_ROWS if caller.attempt(operation, **given).code == "AccessDenied"] == []


def test_a_listing_of_identities_shows_neither_tags_nor_boundaries(site):
    iam, tag = Iam(site), {"Tags__member__1__Key": "team"}
    arn = iam("CreatePolicy", PolicyName="tagged", PolicyDocument=policy(allow("*")), **tag)["Arn"]
    iam("CreateUser", UserName="tagged", PermissionsBoundary=arn, **tag)
    iam(
        "CreateRole",
        RoleName="tagged",
        AssumeRolePolicyDocument=trusting({"AWS": "main"}),
        PermissionsBoundary=arn,
        **tag,
    )
    for operation in ("ListUsers", "ListRoles", "ListPolicies"):
        assert iam(operation).all("Tags") == iam(operation).all("PermissionsBoundary") == []
    assert iam("GetUser", UserName="tagged")["Key"] == iam("GetRole", RoleName="tagged")["Key"] == "team"


def test_two_operations_of_sts_need_no_permission(site):
    caller = Iam(site, Iam(site).user(deny("*"))[1])
    assert [caller.sts(operation).status for operation in STS_WITHOUT_PERMISSION] == [200, 200]


DOCUMENTATION = """
import json, botocore.session
def texts(shape, depth=2):
    members = getattr(shape, "members", {}).values() if depth else ()
    return [text for each in members for text in (each.documentation, *texts(each, depth - 1))]
models = [botocore.session.get_session().get_service_model(name) for name in ("s3", "iam", "sts")]
operations = [model.operation_model(name) for model in models for name in model.operation_names]
found = {o.name: " ".join([o.documentation, *texts(o.input_shape), *texts(o.output_shape)]) for o in operations}
print(json.dumps(found))
"""


@pytest.mark.long
def test_the_tables_have_every_action_that_botocore_documents():
    printed = subprocess.run([tools.python_with("s3"), "-c", DOCUMENTATION], capture_output=True, check=True).stdout
    documentation = json.loads(printed)
    tabled = {name: {name} for name in (*IAM_ROWS, *STS_WITHOUT_PERMISSION)}
    for row in S3_ROWS:
        tabled.setdefault(row.operation, set(MENTIONED.get(row.operation, "").split())).update(row.actions.split())
    del tabled["ListenBucketNotification"], tabled["ListenNotification"]  # These are MinIO's.
    missing = {}
    for operation, actions in tabled.items():
        # IAM's documentation names no action but an operation's own.
        named = set(re.findall(r"\b(?:s3|sts):([A-Z]\w+)", documentation[operation]))
        missing[operation] = named - actions
    assert {operation: actions for operation, actions in missing.items() if actions} == {}
