"""Records in a container's metadata that it has object ACLs or changed tags, before the first such write.

Without the first flag, authorization does not look for an object ACL when the container grants no access
(proxy/authz/evaluation.py). Without either, a POST need not read the object first (locked_writes.py).
"""

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import environ_key, title
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.object_tags import CHANGED_TAGS, TAGS_HEADER
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.bucket_access import OBJECT_ACL, OBJECT_ACLS, OWNERS_LISTED
from objstore.proxy.authz.request_parser import visible_container
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import Services
from objstore.proxy.server.write.update_targets import plan_without_targets

_ACL_KEY = environ_key(OBJECT_ACL)
_TAGS_KEY = environ_key(TAGS_HEADER)


def mark_container(
    services: Services, infos: InfoCache, environ: Environ, path: ClientPath, info: ContainerInfo
) -> Response | None:
    """Sets a flag, if necessary, before an authorized object write. Returns an error response if that fails.

    info: The info of the object's container.
    """
    if _ACL_KEY in environ:
        flag = OBJECT_ACLS
    elif _TAGS_KEY in environ and environ["REQUEST_METHOD"] == "POST":
        flag = CHANGED_TAGS
    else:
        return None
    assert path.account is not None and path.container is not None
    account, container = path.account, visible_container(path.container)
    if container != path.container:
        info = infos.container(environ, account, container)
    return None if flag in info.sysmeta else set_flag(services, infos, environ, (account, container), flag)


def set_flag(
    services: Services, infos: InfoCache, environ: Environ, names: tuple[str, str], flag: str
) -> Response | None:
    """Stores an item of a container's system metadata, and waits until all proxies know it. Returns any error."""
    account, container = names
    place = services.container_place(account, container)
    headers = [
        ("Host", "localhost"),
        ("X-Timestamp", services.clock.now().internal),
        (title(f"x-container-sysmeta-{flag}"), OWNERS_LISTED if flag == OBJECT_ACLS else "true"),
        *services.lessee_headers,
        *trace_headers(environ),
        ("Content-Length", "0"),
    ]
    with infos.changing(account, container):
        write = services.write(place, plan_without_targets(BackendRequest("POST", place.path, headers)))
    infos.await_leases(write)
    return None if is_success(write.status) else failure(HTTPStatus.SERVICE_UNAVAILABLE)
