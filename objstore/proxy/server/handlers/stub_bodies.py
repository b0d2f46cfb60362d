"""Stores and deletes the bodies to which stubs refer (core/stubs.py). They are ordinary objects with ordinary rows."""

from objstore.core.names import wsgi_of
from objstore.core.stubs import ClassUnsupported, Names, Stub
from objstore.core.wire import container_change
from objstore.http.body import RequestBody
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import IteratorInput, child_environ
from objstore.proxy.server.consistency.conditional_write import WriteAttempt
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.handlers.object_change import NO_BODY, ObjectChange, ObjectChanges
from objstore.proxy.server.handlers.object_put import ObjectPuts
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import uses_replication
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.timestamps import Sent


class ClassBodies:
    """The bodies of all stubs. There is one instance for clients and one for daemons in each worker."""

    def __init__(self, infos: InfoCache, changes: ObjectChanges, puts: ObjectPuts) -> None:
        self._services = infos.services
        self._infos = infos
        self._changes = changes
        self._puts = puts
        self._containers = ContainerWrites(infos.services, infos)

    def check_support(self, *policy_indexes: int) -> None:
        """Raises ClassUnsupported unless these policies can keep stubs and bodies."""
        if not self._services.strong_policies.issuperset(policy_indexes):
            raise ClassUnsupported("Storage classes need consistency = strong, for the cluster and for both policies.")

    def store(
        self,
        environ: Environ,
        owner: Names,
        stub: Stub,
        body: RequestBody | IteratorInput,
        length: int | None,
        content_type: str,
    ) -> Response:
        """Stores a body, and returns the response to its PUT. It is compared with the stub's ETag, if there is one."""
        change = self._change(environ, "PUT", owner, stub)
        if change.container.status == HTTPStatus.NOT_FOUND:
            self._create_container(change)
            change = self._change(environ, "PUT", owner, stub)
        if not change.container.exists:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        # The type appears in responses with several ranges.
        change.request.environ.update({"wsgi.input": body, "CONTENT_TYPE": content_type, "HTTP_ETAG": stub.etag})
        response = self._puts.put(change, length)
        is_unsure = response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE, HTTPStatus.ACCEPTED)
        return failure(HTTPStatus.SERVICE_UNAVAILABLE) if is_unsure else response

    def release(self, environ: Environ, owner: Names, stub: Stub) -> bool:
        """Deletes a body to which nothing can refer any more. After False, the lifecycle daemon finds it later."""
        change, changes = self._change(environ, "DELETE", owner, stub), self._changes

        def remove(attempt: WriteAttempt) -> ReplicatedWrite:
            plan = changes.plan(change, [*changes.headers(change, attempt), NO_BODY])
            return changes.writer(change).delete(plan, attempt.order)

        written = changes.execute(change, None, remove)
        if not isinstance(written, Sent):
            return not isinstance(written, Response)
        is_gone = is_success(written.write.status) or written.write.status == HTTPStatus.NOT_FOUND
        return is_gone and changes.is_listed(change, *written)

    def _change(self, environ: Environ, method: str, owner: Names, stub: Stub) -> ObjectChange:
        names, index, services = stub.body(owner), stub.policy_index, self._services
        reserved = {"x-backend-allow-reserved-names": "true"}
        own = child_environ(environ, method, wsgi_of("/v1/" + "/".join(names)), source="CLASS", headers=reserved)
        info = self._infos.container(own, *names[:2])
        place, now = services.object_place(index, *names), services.clock.now()
        return ObjectChange(Request(own), names, place, index, info, now, None, uses_replication(environ))

    def _create_container(self, change: ObjectChange) -> None:
        request, (account, container, _) = change.request, change.names
        if (date := self._containers.date(request, account, container)) is not None:
            policy = container_change.policy(change.policy_index, change.policy_index)
            self._containers.send(request, "PUT", account, container, [policy], date)
