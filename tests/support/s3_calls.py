"""Single calls of S3 operations without a server or signatures, over an application that the test supplies.

call = make_call("GET", bucket="photos", query={"tagging": ""}, app=RecordingApp())
"""

from objstore.core.http.headers import environ_key
from objstore.core.info import ContainerInfo
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.response import page
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.s3.auth.authentication import VerifiedSignature
from objstore.proxy.s3.auth.payload import UNSIGNED
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.target import S3Target
from objstore.proxy.s3.settings import S3Settings
from tests.support.infos import FixedInfos
from tests.support.pipeline import RecordingApp, make_environ

OWNER, STRANGER = "photos:owner", "other:stranger"
ACCOUNT, BUCKET = "AUTH_photos", "holidays"


def _authorize(request):
    """Authorizes as an auth filter would: the owner may do everything in the account, and other users nothing."""
    request.environ[keys.OWNER] = request.environ.get(keys.REMOTE_USER) == OWNER
    return None if request.environ[keys.OWNER] else page(HTTPStatus.FORBIDDEN)


class _Names:
    """A BucketNames service with one bucket."""

    def owner(self, environ, bucket):
        return ACCOUNT if bucket == BUCKET else None


def make_call(
    method="GET", *, key=None, bucket=BUCKET, query=None, headers=None, body=b"", app=None, user=OWNER, sysmeta=None
):
    """user: The signer, or None for an anonymous request. sysmeta: That of BUCKET, the only container."""
    environ = make_environ(method, f"/{bucket}" + (f"/{key}" if key else ""), body=body)
    environ |= {environ_key(name): value for name, value in (headers or {}).items()}
    infos = FixedInfos(containers={(ACCOUNT, BUCKET): ContainerInfo(204, sysmeta=sysmeta or {})})
    environ |= {keys.INFO: infos, keys.BUCKET_NAMES: _Names()}
    signed = None
    if user is not None:
        environ |= {keys.REMOTE_USER: user, keys.AUTHORIZE: _authorize}
        owner = user.partition(":")[0]
        signed = VerifiedSignature(
            AccessKey("id", "secret", f"AUTH_{owner}", owner, user, lambda environ: None), UNSIGNED
        )
    return S3Call(app or RecordingApp(), environ, S3Target(bucket, key), query or {}, signed, None, S3Settings())
