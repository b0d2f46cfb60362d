"""A complete in-process pipeline with both APIs, users, ACLs and policies, over real storage servers on loopback."""

import io
import itertools
import time
from urllib.parse import unquote

from objstore.core.limits import Limits
from objstore.proxy.middleware.auth.tempauth.filter import Tempauth
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.middleware.bulk.filter import Bulk, BulkSettings
from objstore.proxy.middleware.gatekeeper import Gatekeeper, GatekeeperSettings
from objstore.proxy.middleware.limits.container_quotas import ContainerQuotas
from objstore.proxy.middleware.listing_formats import ListingFormats
from objstore.proxy.middleware.objects.copy import CopyFilter
from objstore.proxy.middleware.objects.dlo import Dlo, DloSettings
from objstore.proxy.middleware.objects.slo.filter import Slo
from objstore.proxy.middleware.objects.slo.settings import SloSettings
from objstore.proxy.middleware.objects.symlink import Symlink, SymlinkSettings
from objstore.proxy.middleware.objects.versioning.filter import VersionedWrites
from objstore.proxy.middleware.objects.versioning.settings import VersionedWritesSettings
from objstore.proxy.middleware.signed.formpost import Formpost, FormpostSettings
from objstore.proxy.middleware.signed.tempurl import Tempurl, TempurlSettings
from objstore.proxy.middleware.web.staticweb import Staticweb, StaticwebSettings
from objstore.proxy.s3.filter import S3
from objstore.proxy.s3.settings import S3Settings
from tests.s3.signing import Signer, sha256
from tests.support.storage_nodes import ProxyClient

HOST = "127.0.0.1:8080"
USERS = {
    "user_main_owner": "secret .admin",
    "user_main_member": "secret",
    "user_alt_owner": "secret .admin",
    "user_alt_guest": "secret",
}
_numbers = itertools.count()


def parsed(kind, **pairs):
    settings, problems = kind.from_pairs(pairs)
    assert not problems, problems
    return settings


class _Body(io.BytesIO):
    """A request body that supports reading by lines, as the server's does."""

    def read_some(self, size):
        return self.read(size)

    def continue_with(self, headers):
        pass


class Site(ProxyClient):
    """A client of the pipeline. The `who` argument of its methods is account:user, or None for an anonymous client.

    inside: Wraps the proxy in further filters.
    minio: The cluster's MinioSwitches.
    source: The SectionSource from which the users are reloaded.
    address: The client's address.
    iam_keys: The Signer of each account:user who is an IAM user.
    system: A client below the auth filter and the gatekeeper. It bypasses all rules and sees system metadata.
    """

    def __init__(self, proxy, users=USERS, inside=lambda app: app, minio=None, source=None, **settings):
        app = VersionedWrites(Symlink(inside(proxy.app), SymlinkSettings()), VersionedWritesSettings(), Limits())
        app = CopyFilter(ContainerQuotas(Slo(Dlo(app, DloSettings(), 10_000), SloSettings())), Limits())
        auth = Tempauth(
            Staticweb(app, StaticwebSettings()),
            parsed(TempauthSettings, **users),
            default_key=lambda: bytes(32),
            source=source,
        )
        swift = ListingFormats(
            Bulk(Tempurl(Formpost(auth, FormpostSettings()), TempurlSettings()), BulkSettings(), 1 << 30)
        )
        s3 = S3(swift, parsed(S3Settings, **settings), minio=minio)
        s3.take_access_keys([proxy.app.access_keys, auth.access_keys])
        proxy.app.take_access_keys([auth.access_keys])
        super().__init__(proxy.app.at_the_edge(Gatekeeper(s3, GatekeeperSettings())))
        self.system = ProxyClient(proxy.app.at_the_edge(app))
        self.identities = proxy.app.access_keys
        self.address = "127.0.0.1"
        self.iam_keys = {}
        self._tokens = {}

    def request(self, method, path, headers=(), body=b"", query="", chunks=None, environ=()):
        made = {"REMOTE_ADDR": self.address, "wsgi.input": _Body(body), **dict(environ)}
        return super().request(method, path, headers, body, query, chunks, made)

    def s3(self, who, method, target, body=b"", **headers):
        """Sends an S3 request. Headers are given as x_amz_acl="private". `who` may also be a Signer."""
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        if who is not None:
            signer = who if isinstance(who, Signer) else self._signer(who)
            named |= signer.header(method, target, {"host": HOST, **named}, sha256(body), time.time())
        path, _, query = target.partition("?")
        return self.request(method, unquote(path, encoding="latin-1"), {"host": HOST, **named}, body, query)

    def swift(self, who, method, path, body=b"", query="", **headers):
        """Sends a Swift API request to the account `main`."""
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        if who is not None:
            named["x-auth-token"] = self._token(who)
        return self.request(method, f"/v1/AUTH_main{path}", {"host": HOST, **named}, body, query)

    def _signer(self, who):
        return self.iam_keys.get(who) or Signer(who, "secret")

    def _token(self, who):
        if who not in self._tokens:
            login = {"x-auth-user": self._signer(who).access, "x-auth-key": self._signer(who).secret}
            self._tokens[who] = self.get("/auth/v1.0", login).headers["x-auth-token"]
        return self._tokens[who]

    def bucket(self, **headers):
        """Creates a bucket owned by main:owner and returns its name."""
        name = f"bucket-{next(_numbers)}"
        answer = self.s3("main:owner", "PUT", f"/{name}", **headers)
        assert answer.status == 200, answer
        return name
