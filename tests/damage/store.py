"""The store that the campaign damages, and the writes that follow the damage.

Every key begins with the name of its bucket and is no part of another key, so that the path of a stored object, a part
or a row shows which key it belongs to.
"""

import json
import re
from base64 import b64encode
from collections.abc import Callable, Collection, Iterator
from hashlib import md5
from urllib.parse import urlencode
from xml.etree.ElementTree import fromstring

from objstore.core.policy import PACKED_BYTES_MAX
from tests.damage.cluster import KEYS, REPLICATORS, SimulatedDirectory
from tests.damage.judge import Expectations, Judge, Probe
from tests.damage.layouts import Layout
from tests.model.program import Program, Step
from tests.model.spec.store import PART_BYTES_MIN, Place
from tests.model.spec.values import SWIFT, body_of
from tests.s3.signing import Signer
from tests.support.cluster import Cluster

BUCKETS = ("plain", "native", "locked", "guarded", "trash", "sharded", "young")
EXPIRING = ("plain-expired", "native-aged", "trash-purged")
"""The keys of which lifecycle rules remove something within the week."""
PROTECTED = ("native", "locked")
"""The buckets in which a snapshot or a lock may have to read a version before it is replaced."""
PROBED = {"guarded-public", "guarded-secret"}
"""A run must not overwrite these keys or those of FORBIDDEN, because the probes expect their first contents."""
_OWNER, _AUDITOR = Signer(*KEYS), Signer("admin:auditor", "secret")
_SHARD_SIZE = 16

_EARLY = """
create_bucket(bucket='plain')
set_lifecycle(bucket='plain', rules=[{'prefix': 'plain-expired', 'expire': 2}])
put(bucket='plain', key='plain-small', data=1, tag='x')
put(bucket='plain', key='plain-blocks', data=2, size=140000)
put(bucket='plain', key='plain-large', data=3, size=LARGE)
put(bucket='plain', key='plain-cold', data=4, size=3000, storage_class='COLD')
put(bucket='plain', key='plain-replaced', data=5)
put(bucket='plain', key='plain-deleted', data=6)
put(bucket='plain', key='plain-expired', data=7)
begin_upload(bucket='plain', key='plain-joined', data=8)
put_part(bucket='plain', key='plain-joined', upload=0, number=1, data=9, size=1200)
put_part(bucket='plain', key='plain-joined', upload=0, number=2, data=10, size=300)
complete(bucket='plain', key='plain-joined', upload=0)
begin_upload(bucket='plain', key='plain-unfinished', data=11)
put_part(bucket='plain', key='plain-unfinished', upload=0, number=1, data=12, size=1200)

create_bucket(bucket='native')
put(bucket='native', key='native-history', data=20)
set_versioning(bucket='native', enabled=True)
set_lifecycle(bucket='native', rules=[{'markers': True}, {'prefix': 'native-aged', 'noncurrent': 2}])
put(bucket='native', key='native-history', data=21, api='swift')
put(bucket='native', key='native-marked', data=22)
begin_upload(bucket='native', key='native-joined', data=23)
put_part(bucket='native', key='native-joined', upload=0, number=1, data=24, size=1200)
complete(bucket='native', key='native-joined', upload=0)

create_bucket(bucket='locked', lock=True)
put(bucket='locked', key='locked-held', data=40)
create_bucket(bucket='guarded')
create_bucket(bucket='trash')
set_trash(bucket='trash', api='swift', days=3)
put(bucket='trash', key='trash-purged', data=60)
put(bucket='trash', key='trash-kept', data=61)
create_bucket(bucket='sharded')
""" + "".join(f"put(bucket='sharded', key='sharded-{each:02}', data={70 + each})\n" for each in range(_SHARD_SIZE + 1))

_LATER = """
post(bucket='plain', key='plain-large', api='swift', data=13)
post(bucket='plain', key='plain-blocks', api='swift', data=14)
put(bucket='plain', key='plain-replaced', data=15)
create_snapshot(bucket='native', name='first')
put(bucket='native', key='native-joined', data=25)
put(bucket='native', key='native-aged', data=26)
put(bucket='native', key='native-aged', data=27)
hold_version(bucket='locked', key='locked-held', on=True)
set_lock(bucket='locked', default=['COMPLIANCE', 30])
put(bucket='locked', key='locked-retained', data=41)
set_quota(bucket='guarded', api='swift', size=10000)
put(bucket='guarded', key='guarded-public', data=50)
put(bucket='guarded', key='guarded-secret', data=51, size=3000)
delete(bucket='trash', key='trash-purged')
delete(bucket='sharded', key='sharded-03')
"""

_LAST = """
put(bucket='plain', key='plain-replaced', data=16)
delete(bucket='plain', key='plain-deleted')
put(bucket='native', key='native-history', data=28)
delete(bucket='native', key='native-marked')
put(bucket='native', key='native-recent', data=29)
put(bucket='sharded', key='sharded-14', data=99)
create_bucket(bucket='young')
put(bucket='young', key='young-first', data=90)
"""
"""No daemon runs after these, so their rows are pending, the new bucket is unbuilt, and the records that they supersede
are not yet erased."""

WARM_UP = Program.parse("""
put(bucket='plain', key='plain-warm', data=100)
put(bucket='native', key='native-warm', data=101)
put(bucket='sharded', key='sharded-warm', data=103)
""").steps
"""The writes that precede damage to a running cluster."""

WRITES = Program.parse("""
put(bucket='plain', key='plain-new', data=110)
put(bucket='plain', key='plain-replaced', data=111, api='swift')
complete(bucket='plain', key='plain-unfinished', upload=0)
put(bucket='native', key='native-new', data=112, condition='absent')
delete(bucket='native', key='native-recent')
put(bucket='locked', key='locked-new', data=114)
put(bucket='guarded', key='guarded-new', data=115)
put(bucket='trash', key='trash-new', data=116)
put(bucket='sharded', key='sharded-new', data=117)
put(bucket='young', key='young-new', data=118)
delete(bucket='sharded', key='sharded-05')
""").steps
"""A seed sends some of these after the damage."""

FORBIDDEN = Program.parse("""
put(bucket='plain', key='plain-small', data=120, condition='absent')
put(bucket='native', key='native-history', data=121, condition='absent')
put(bucket='guarded', key='guarded-excess', data=122, size=9000)
delete_version(bucket='locked', key='locked-held', version=0)
delete_version(bucket='locked', key='locked-retained', version=0, bypass=True)
delete_version(bucket='native', key='native-joined', version=1)
""").steps
"""A condition, a quota, a lock or a snapshot must refuse each of these. Versions count from the newest."""


def _policy(*statements: dict) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def _statement(effect: str, resource: str, **more: object) -> dict:
    return {"Effect": effect, "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{resource}", **more}


_SETTINGS = {
    "policy": _policy(
        _statement("Allow", "guarded/*", Principal="*"),
        _statement("Deny", "guarded/guarded-secret", Principal="*", Condition={"Null": {"aws:username": "true"}}),
    ),
    "encryption": "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256"
    "</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>",
    "tagging": "<Tagging><TagSet><Tag><Key>team</Key><Value>storage</Value></Tag></TagSet></Tagging>",
    "cors": "<CORSConfiguration><CORSRule><AllowedOrigin>https://example.com</AllowedOrigin><AllowedMethod>GET"
    "</AllowedMethod></CORSRule></CORSConfiguration>",
}
"""Those of the bucket `guarded`."""


def build(
    cluster: SimulatedDirectory, layout: Layout, buckets: Collection[str], save_earlier: Callable[[], None]
) -> Expectations:
    """Creates, starts and fills a cluster. It calls save_earlier() halfway, for the older copies of its files.

    buckets: Some of BUCKETS. The IAM identities come with the bucket `locked`.
    """
    cluster.create(layout)
    _configure(Cluster(cluster.directory.root))
    judge = Judge(cluster, Expectations())
    cluster.start()
    cluster.run_daemons(REPLICATORS)  # They record that the drives are in sync.
    large = (PACKED_BYTES_MAX + 2048) * (layout.fragments or (1,))[0]
    _play(judge, _EARLY.replace("LARGE", str(large)), buckets)
    _require(judge, Probe(_OWNER, "PUT", "/removed"))
    for name, body in _SETTINGS.items() if "guarded" in buckets else ():
        _require(judge, Probe(_OWNER, "PUT", f"/guarded?{name}", body.encode()))
    app = _create_users(judge) if "locked" in buckets else None
    if "sharded" in buckets:
        _split(cluster)
    _settle(cluster, ["object-replicator"])
    save_earlier()
    _play(judge, _LATER, buckets)
    _require(judge, Probe(_OWNER, "DELETE", "/removed"))
    if "plain" in buckets:
        _put_expiring(judge)
    for user in ("app", "auditor") if app else ():
        _put_policy(judge, user, "Deny", "locked/locked-held")
    _settle(cluster, None)
    for probe, status in _probes(app):
        if re.split("[/?]", probe.target)[1] in (*buckets, "removed"):
            judge.record(probe, status)
    judge.read_everything()
    _play(judge, _LAST, buckets)
    cluster.wait(1.0)  # The replicas beyond a quorum get their writes too.
    return judge.expected


def steps_for(steps: list[Step], expected: Expectations) -> list[Step]:
    """Returns the steps whose buckets the store has."""
    return [each for each in steps if each.arguments["bucket"] in expected.models[0].sites[0]]


def encryption_probe(key: str) -> Probe:
    """Returns the request which shows that an object of the bucket `guarded` is encrypted."""
    return Probe(
        _OWNER, "HEAD", f"/guarded/{key}", header="x-amz-server-side-encryption", status=200, content=b"AES256"
    )


def _configure(files: Cluster) -> None:
    files.configure_cluster("objstore", "cluster_traffic", "open")  # The handshake needs the addresses of real sockets.
    files.configure_cluster("storage-policy:1", "storage_classes", "COLD")
    files.configure("filter:s3api", "min_segment_size", PART_BYTES_MIN)
    for user in (_OWNER, _AUDITOR):
        files.configure("filter:tempauth", f"user_{user.access.replace(':', '_')}", f"{user.secret} .admin")
    files.configure("container-sharder", "shard_size", _SHARD_SIZE, kind="container")


def _play(judge: Judge, text: str, buckets: Collection[str]) -> None:
    for step in Program.parse(text).steps:
        if step.arguments["bucket"] in buckets:
            judge.write(step)
    assert not judge.violations and not judge.failures, (judge.violations, judge.failures)


def _require(judge: Judge, probe: Probe, headers: dict[str, str] | None = None) -> bytes:
    checksum = {"content-md5": b64encode(md5(probe.body).digest()).decode()}
    response = judge.send(probe, checksum | (headers or {}))
    assert response.status < 300, (probe, response)
    return response.body


def _put_expiring(judge: Judge) -> None:
    """Writes an object that expires long after the run, which the model takes for an ordinary one."""
    at, model = Place(0, SWIFT, "plain", "plain-timed"), judge.expected.models[0]
    judge.client.send(at, "PUT", {}, {"x-delete-after": 90 * 86_400, "x-object-meta-data": 17}, body_of(17, 20))
    model.tick()
    model.put(at, 17)
    judge.expected.bodies[at.key] = set()


def _iam(judge: Judge, action: str, **parameters: str) -> bytes:
    body = urlencode({"Action": action, "Version": "2010-05-08", **parameters}).encode()
    probe = Probe(Signer(*KEYS, service="iam"), "POST", "/", body)
    return _require(judge, probe, {"content-type": "application/x-www-form-urlencoded"})


def _create_users(judge: Judge) -> Signer:
    """Creates an IAM user, whose credentials it returns, and one that gives policies to a user of the configuration."""
    for user in ("app", "auditor"):
        _iam(judge, "CreateUser", UserName=user)
    _put_policy(judge, "app", "Allow", "*")
    key = fromstring(_iam(judge, "CreateAccessKey", UserName="app"))
    return Signer(key.findtext(".//{*}AccessKeyId"), key.findtext(".//{*}SecretAccessKey"))


def _put_policy(judge: Judge, user: str, effect: str, resource: str) -> None:
    _iam(judge, "PutUserPolicy", UserName=user, PolicyName=effect, PolicyDocument=_policy(_statement(effect, resource)))


def _probes(app: Signer | None) -> Iterator[tuple[Probe, int]]:
    for user in (app, _AUDITOR):
        yield Probe(user, "GET", "/locked/locked-retained"), 200
        yield Probe(user, "GET", "/locked/locked-held"), 403
    yield Probe(None, "GET", "/guarded/guarded-public"), 200
    yield Probe(None, "GET", "/guarded/guarded-secret"), 403
    yield Probe(None, "GET", "/plain/plain-small"), 403
    yield encryption_probe("guarded-secret"), 200
    yield Probe(_OWNER, "HEAD", "/removed"), 404
    settings = [f"guarded?{name}" for name in _SETTINGS]
    for target in (*settings, "locked?object-lock", "plain?lifecycle", "native?lifecycle", "plain/plain-small?tagging"):
        yield Probe(_OWNER, "GET", f"/{target}"), 200


def _split(cluster: SimulatedDirectory) -> None:
    for _ in range(10):
        cluster.wait(10.0)
        if "container-sharder splits" in cluster.run_daemons(["container-sharder"]):
            return
    raise AssertionError("the bucket has not been split")


def _settle(cluster: SimulatedDirectory, daemons: list[str] | None) -> None:
    cluster.wait(5.0)
    cluster.skip(400.0)  # The replicator merges the tail of a log into its index after five minutes.
    cluster.run_daemons(daemons)
