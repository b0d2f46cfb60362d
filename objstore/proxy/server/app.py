"""The proxy server: a stateless WSGI application that locates replicas, queries them and decides the response.

A request passes through routing, the check of its method and authorization to the handler for an account, a container
or an object. A handler returns a Response. Its exceptions are mapped to responses in one place, and an unexpected
exception is logged and becomes a 500. Filters wrap the application, and internal clients call it in the same process.
"""

import logging
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from objstore.backend.peers.local.objects import LocalObjects
from objstore.cluster.configuration.console_sessions import TOKEN_PREFIX
from objstore.core.errors import (
    BadRequest,
    BodyTooLarge,
    ClientDisconnected,
    ClientTooSlow,
    Damaged,
    InvalidName,
    RetryNeeded,
    UnknownPolicy,
)
from objstore.core.http.headers import title
from objstore.core.names import ClientPath
from objstore.core.quota import QuotaUnavailable
from objstore.core.wire.consistency.times import AVAILABLE, CONSISTENCY
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import CLIENT_CLOSED_REQUEST, HTTPStatus
from objstore.http.wsgi.environ import (
    BUCKET_NAMES,
    DELETIONS,
    EVIDENCE,
    INFO,
    PART_HOLDS,
    SCRIPTS,
    SMALL_OBJECTS,
    Environ,
    StartResponse,
    WSGIApp,
    client_path_of,
)
from objstore.http.wsgi.events import EVENTS
from objstore.http.wsgi.free_space import lacks_space
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.moves import MOVES
from objstore.http.wsgi.readiness import READINESS
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response, page, response_for_error, retry_needed
from objstore.http.wsgi.shard_maps import SHARD_MAPS
from objstore.http.wsgi.unsent_deletions import BUCKET_REPLICATION
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.authz.access_keys import AccessKeys, CombinedAccessKeys
from objstore.proxy.authz.check import denial, is_owner
from objstore.proxy.authz.iam.service import IDENTITIES
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.console_sessions import CHALLENGE, TOKEN, ConsoleSessions
from objstore.proxy.server.deletion_evidence import DeletionEvidence
from objstore.proxy.server.filter_services.bucket_names import ClaimedNames
from objstore.proxy.server.filter_services.bucket_replication import replication_services
from objstore.proxy.server.filter_services.deferred_deletions import DeferredDeletions
from objstore.proxy.server.filter_services.event_queues import EventQueues
from objstore.proxy.server.filter_services.part_holds import PartHolds
from objstore.proxy.server.filter_services.replication_targets import StoredReplicationTargets
from objstore.proxy.server.filter_services.small_objects import Collector, can_bypass_filters
from objstore.proxy.server.handlers import cors, discovery
from objstore.proxy.server.handlers.access_report import AccessReports
from objstore.proxy.server.handlers.accounts import AccountHandlers
from objstore.proxy.server.handlers.bucket_summary import SHARED, SUMMARY, BucketSummaries
from objstore.proxy.server.handlers.containers import ContainerHandlers
from objstore.proxy.server.handlers.cors import ClusterCorsRules, ContainerCorsRules
from objstore.proxy.server.handlers.object_read import ObjectReads
from objstore.proxy.server.handlers.object_write import ObjectWrites
from objstore.proxy.server.handlers.replication_targets import TARGET_REQUESTS, respond_about_targets
from objstore.proxy.server.handlers.snapshot_guard import SnapshotGuard
from objstore.proxy.server.headers import changes_owner_headers
from objstore.proxy.server.identities.service import StoredIdentities
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.majorities import Handler, MixedInfos
from objstore.proxy.server.missing_filters import MissingFilters
from objstore.proxy.server.mover.api import BUCKET_MOVE, MoveRequests
from objstore.proxy.server.mover.conversion import ObjectConverter
from objstore.proxy.server.mover.service import ProxyMoves
from objstore.proxy.server.moves.records import MoveRecords
from objstore.proxy.server.readiness.service import ClusterReadiness
from objstore.proxy.server.responses import without_error_body
from objstore.proxy.server.routing import METHODS, SERVER_PATHS, RoutingFailure, route
from objstore.proxy.server.services import ProxyRings, Services
from objstore.proxy.server.settings import ProxySettings
from objstore.proxy.server.shards.registers import ShardMapRegisters
from objstore.ring.policy_rings import policy_ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency import cohorts
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.settings import reads
from objstore.runtime.process import shutdown
from objstore.runtime.shared_memory import generations

_EVENTUAL = "objstore.unpromised"
"""The environ key of a set that a client's request shares with its subrequests. It receives the X-Objstore-Consistency
header once a response is only eventually consistent. The key is absent if all policies are strong."""


class _BucketHandlers(NamedTuple):
    """The handlers of containers and objects, which follow the consistency of their services."""

    read_container: Handler
    put_container: Handler
    post_container: Handler
    delete_container: Handler
    read_object: Handler
    put_object: Handler
    post_object: Handler
    delete_object: Handler

    @classmethod
    def of(cls, infos: InfoCache, store: ObjectStore) -> _BucketHandlers:
        services = infos.services
        changes = ContainerWrites(services, infos)
        deletions = ContainerDeletions(infos, changes)
        containers = ContainerHandlers(services, infos, AccountHandlers(services, infos), changes, deletions)
        reads = ObjectReads(services, infos, deletions, store)
        writes = ObjectWrites(services, infos, deletions, SnapshotGuard(store), reads)
        of_containers = containers.read, containers.put, containers.post, containers.delete
        return cls(*of_containers, reads.read, writes.put, writes.post, writes.delete)


class ProxyApp:
    def __init__(self, services: Services) -> None:
        self._services = services
        self._settings = services.settings
        is_strong = all(each.is_strong for each in (services.settings, *services.policy_settings.values()))
        self._mixed = None if is_strong else MixedInfos(services)
        self.infos = self._mixed or InfoCache(services)
        self._deletions = DeferredDeletions(services)
        self._bucket_names = ClaimedNames(services, self.infos)
        self.access_keys = StoredIdentities(services, self.infos, self)
        self._cors = ClusterCorsRules(
            self._settings.cors_allow_origin,
            tuple(map(str.lower, self._settings.cors_expose_headers)),
            self._settings.strict_cors_mode,
        )
        self._discovery = discovery.Discovery(services.settings, services.clock)
        self._missing_filters: MissingFilters | None = None
        self._collector = Collector(services, self.infos)
        self._collects = False
        accounts = AccountHandlers(services, self.infos)
        container_writes = ContainerWrites(services, self.infos)
        container_deletions = ContainerDeletions(self.infos, container_writes)
        records = MoveRecords(self.infos, container_writes)
        self._moves = ProxyMoves(records, ObjectConverter(services, self.infos, container_deletions))
        self._shard_maps = ShardMapRegisters(services, self)
        self._move_requests = MoveRequests(self.infos, records)
        store = ObjectStore(self, services.clock)
        buckets = _BucketHandlers.of(self.infos, store)
        if self._mixed is not None:
            strong = _BucketHandlers.of(self._mixed.strong, store)
            buckets = _BucketHandlers(*map(self._mixed.either, buckets, strong, strict=True))
        self._post_metadata = buckets.post_container
        self._accounts: dict[str, Handler] = {
            "GET": accounts.read,
            "HEAD": accounts.read,
            "PUT": accounts.put,
            "POST": accounts.post,
            "DELETE": accounts.delete,
        }
        self._reports = AccessReports(self.infos)
        self._summaries = BucketSummaries(
            self.infos, self._bucket_names, accounts.read, self._move_requests.policy_state
        )
        self._read_container = buckets.read_container
        self._containers: dict[str, Handler] = {
            "GET": self._get_container,
            "HEAD": buckets.read_container,
            "PUT": buckets.put_container,
            "POST": self._post_container,
            "DELETE": buckets.delete_container,
        }
        self._objects: dict[str, Handler] = {
            "GET": buckets.read_object,
            "HEAD": buckets.read_object,
            "PUT": buckets.put_object,
            "POST": buckets.post_object,
            "DELETE": buckets.delete_object,
        }
        # These handlers need the container's info to know the ACL, so they authorize the request themselves.
        self._self_authorizing = {self._get_container, buckets.read_container, *self._objects.values()}

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        environ[INFO] = self.infos
        request = Request(environ)
        cohorts.next_stage()
        response = self._guarded(request)
        if request.method == "HEAD":
            response = without_error_body(response)
        cohorts.next_stage()
        return response(environ, start_response)

    def stands_behind(self, filters: Iterable[str]) -> None:
        """Receives the entry points of all filters of a client pipeline, in order (missing_filters.py)."""
        names = list(filters)
        self._missing_filters = MissingFilters(names)
        self._collects = can_bypass_filters(names)

    def take_access_keys(self, sources: Sequence[AccessKeys]) -> None:
        """Receives the access keys of all auth filters while a client pipeline is built."""
        of_filters = [each for each in sources if each is not self.access_keys]
        self.access_keys.external_users = CombinedAccessKeys(of_filters)
        self._reports.users = CombinedAccessKeys([*of_filters, self.access_keys] if of_filters else ())

    def at_the_edge(self, pipeline: WSGIApp) -> WSGIApp:
        """Wraps the pipeline so that the proxy's services are in every environ before the first filter runs."""
        infos, deletions, names = self.infos, self._deletions, self._bucket_names
        holds = PartHolds(deletions.write_row, self._services.clock)
        identities = self.access_keys
        sessions, prefix_length = ConsoleSessions(self._services.cluster), len(TOKEN_PREFIX)
        collector = self._collector if self._collects else None
        evidence = DeletionEvidence(infos if self._mixed is None else self._mixed.strong)
        readiness = ClusterReadiness(self._services)
        events = EventQueues(self._services, self)
        replication_targets = StoredReplicationTargets(self._services, self)
        replication = replication_services(self._services, self, infos, replication_targets)
        for_accounts = ContainerCorsRules.of(self._cors, {})
        is_strong = self._mixed is None

        def enter(environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
            lacks_space.set(False)
            met_damage.set(None)
            environ[INFO] = infos
            environ[DELETIONS] = deletions
            environ[EVIDENCE] = evidence
            environ[PART_HOLDS] = holds
            environ[BUCKET_NAMES] = names
            environ[IDENTITIES] = identities
            environ[READINESS] = readiness
            environ[EVENTS] = events
            environ[BUCKET_REPLICATION] = replication
            environ[REPLICATION_TARGETS] = replication_targets
            if collector is not None:
                environ[SMALL_OBJECTS] = collector
            if TOKEN in environ and environ[TOKEN][:prefix_length] == TOKEN_PREFIX:
                sessions.unwrap(environ)
            if CHALLENGE in environ:
                keys = CombinedAccessKeys([identities.external_users, identities])
                start_response = sessions.log_in(environ, start_response, keys)
            if "HTTP_ORIGIN" in environ:
                if for_accounts.allows(environ["HTTP_ORIGIN"]):
                    environ[SCRIPTS] = for_accounts
                if environ["REQUEST_METHOD"] != "OPTIONS":
                    start_response = self._with_cors(environ, start_response)
            if not is_strong:
                start_response = _with_consistency_header(environ, start_response)
            cohorts.join()
            body: Iterable[bytes] = pipeline(environ, start_response)
            return body

        return enter

    def _with_cors(self, environ: Environ, start_response: StartResponse) -> StartResponse:
        """Adds CORS headers to responses that filters generate themselves, which are mostly errors."""

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            shown = {name.lower(): value for name, value in headers}
            path = self._path_of(environ)
            if "access-control-allow-origin" not in shown and path is not None:
                self._cors_rules(environ, path).decorate(environ["HTTP_ORIGIN"], shown)
                headers = [pair for pair in headers if pair[0].lower() != "vary"]
                headers += [(title(name), shown[name]) for name in cors.ADDED if name in shown]
            return start_response(status, headers, *exc_info)

        return start

    def _path_of(self, environ: Environ) -> ClientPath | None:
        """Returns the request's path, or None if it does not name an account, a container or an object."""
        try:
            path = client_path_of(environ)
        except InvalidName:
            return None
        known = path is not None and path.version in self._services.cluster.limits.valid_api_versions
        return path if known else None

    def _guarded(self, request: Request) -> Response:
        try:
            return self._respond(request)
        except BadRequest as error:
            return response_for_error(HTTPStatus.BAD_REQUEST, error)
        except BodyTooLarge as error:
            return response_for_error(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, error)
        except (QuotaUnavailable, Damaged) as error:
            return response_for_error(HTTPStatus.SERVICE_UNAVAILABLE, error)
        except ClientDisconnected:
            return page(CLIENT_CLOSED_REQUEST)
        except ClientTooSlow:
            return page(HTTPStatus.REQUEST_TIMEOUT)
        except RetryNeeded as error:
            return retry_needed(str(error))
        except UnknownPolicy as error:
            self._services.logger.error("request failed: path=%r reason=%r", request.path, str(error))
            return page(HTTPStatus.SERVICE_UNAVAILABLE)
        except Exception:  # The request boundary.
            self._services.logger.exception("method=%s path=%r: unexpected error", request.method, request.path)
            return page(HTTPStatus.INTERNAL_SERVER_ERROR, "Internal server error. See the proxy's log for details.")

    def _respond(self, request: Request) -> Response:
        environ = request.environ
        denied_hosts = self._settings.deny_host_headers
        if denied_hosts and environ.get("HTTP_HOST", "").rsplit(":", 1)[0] in denied_hosts:
            return page(HTTPStatus.FORBIDDEN, "Invalid host header")
        if environ["PATH_INFO"] == discovery.PATH:
            environ[MOVES] = self._moves  # For InternalClient.services(). No other request pays for it.
            environ[SHARD_MAPS] = self._shard_maps
            response = self._discovery.respond(request)
            if "HTTP_ORIGIN" in environ:
                cors.allow_all_origins(environ["HTTP_ORIGIN"], response.headers)
            return response
        path = route(environ, self._services.cluster.limits)
        if isinstance(path, RoutingFailure):
            if request.method == "OPTIONS" and request.path in SERVER_PATHS:
                # HAProxy sends this health check unless a path is configured, and disables a server that rejects it.
                return Response(HTTPStatus.OK, {"content-type": HTML, "allow": METHODS})
            return path.response
        refused = None if self._missing_filters is None else self._missing_filters.refusal(environ)
        if refused is not None:
            return refused
        handlers = self._objects if path.obj else self._containers if path.container else self._accounts
        if request.method == "OPTIONS":
            return self._cors_rules(environ, path).preflight(request, METHODS)
        response = self._handled(request, path, handlers)
        if _EVENTUAL in environ and not self._is_strong(environ, path):
            environ[_EVENTUAL].add((title(CONSISTENCY), AVAILABLE))
        if "HTTP_ORIGIN" in environ:
            self._cors_rules(environ, path).decorate(environ["HTTP_ORIGIN"], response.headers)
        return response

    def _is_strong(self, environ: Environ, path: ClientPath) -> bool:
        if self._mixed and path.container and self._mixed.needs_majorities(environ, path.account or "", path.container):
            return True
        by_policy = self._services.policy_settings
        if not (by_policy and path.account and path.container and path.obj):
            return self._settings.is_strong
        info = self.infos.container(environ, path.account, path.container)
        return by_policy.get(info.policy_index, self._settings).is_strong

    def _cors_rules(self, environ: Environ, path: ClientPath) -> ContainerCorsRules:
        """Returns the CORS rules. They are read after the request, so that its own changes apply."""
        if path.account is None or path.container is None:
            return ContainerCorsRules.of(self._cors, {})
        return ContainerCorsRules.of(self._cors, self.infos.container(environ, path.account, path.container).meta)

    def _get_container(self, request: Request, path: ClientPath) -> Response:
        if self._summaries.is_requested(request, SUMMARY):
            return self._summaries.summary(request, path)
        if self._summaries.is_requested(request, BUCKET_MOVE):
            return self._move_requests.respond(request, path)
        handler = self._reports.respond if self._reports.is_requested(request) else self._read_container
        return handler(request, path)

    def _post_container(self, request: Request, path: ClientPath) -> Response:
        is_move = self._summaries.is_requested(request, BUCKET_MOVE)
        return (self._move_requests.respond if is_move else self._post_metadata)(request, path)

    def _handled(self, request: Request, path: ClientPath, handlers: dict[str, Handler]) -> Response:
        handler = handlers.get(request.method)
        if handler is None:
            return page(HTTPStatus.METHOD_NOT_ALLOWED, headers={"allow": METHODS})
        if path.container is None and request.method == "GET" and self._summaries.is_requested(request, SHARED):
            return self._summaries.shared(request, path)
        if path.container is None and self._summaries.is_requested(request, TARGET_REQUESTS):
            return respond_about_targets(request, path)
        if handler not in self._self_authorizing:
            denied = denial(request)
            if denied is not None:
                return denied
            if not is_owner(request) and changes_owner_headers(request.environ):
                return page(HTTPStatus.FORBIDDEN, "Only an owner may change ACLs, sync settings and keys of links.")
        return handler(request, path)


def _with_consistency_header(environ: Environ, start_response: StartResponse) -> StartResponse:
    """Adds the consistency header outside all filters, which keep few of the proxy's headers in their responses."""
    added: set[tuple[str, str]] = set()
    environ[_EVENTUAL] = added

    def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
        return start_response(status, [*headers, *added], *exc_info)

    return start


def make_services(
    cluster: Cluster, settings: ProxySettings, policy_settings: Mapping[int, ProxySettings], logger: logging.Logger
) -> Services:
    """Builds the services from the ring files beside swift.conf. Raises RingFileError for an unusable ring."""
    directory = cluster.swift_dir
    rings = ProxyRings(
        ReloadingRing(directory / "account.ring.gz"),
        ReloadingRing(directory / "container.ring.gz"),
        {policy.index: policy_ring(directory, policy) for policy in cluster.policies},
    )
    for ring in (rings.account, rings.container, *rings.objects.values()):
        ring.current  # noqa: B018  (load it now, so that an unusable ring stops the server from starting)
    finder = LocalObjects.beside(directory, cluster.secrets, cluster.policies) if settings.read_local_drives else None
    pool = ConnectionPool(current_identity())
    shutdown.register(pool.close)  # This sends the last confirmations, for which object servers hold rows.
    return Services(
        cluster, settings, policy_settings, rings, pool, SystemClock(), generations.create(), logger, finder
    )


@reads(ProxySettings)
def app_factory(global_conf: Mapping[str, str], **local_conf: str) -> ProxyApp:
    """Creates the application (paste.app_factory).

    Raises ConfigError with every problem in this section and in [proxy-server:policy:N].
    """
    settings = settings_for(ProxySettings, global_conf, local_conf)
    cluster = load_cluster(swift_dir_of(global_conf))
    settings = settings.of_cluster(cluster.is_strong)
    policy_settings = _policy_settings(global_conf.get("__file__", ""), settings, cluster)
    logger = logging.getLogger("objstore.proxy")
    discovery.register(cluster, settings)
    return ProxyApp(make_services(cluster, settings, policy_settings, logger))


def _policy_settings(file: str, settings: ProxySettings, cluster: Cluster) -> dict[int, ProxySettings]:
    """Returns the settings of the policies that have a [proxy-server:policy:N] section in the proxy's file."""
    found: dict[int, ProxySettings] = {}
    problems = []
    sections = read_ini(Path(file)).sections if file else {}
    for name, entries in sections.items():
        if not name.startswith("proxy-server:policy:"):
            continue
        policy = cluster.policies.by_index(name.rpartition(":")[2])
        own, wrong = settings.for_policy({key: entry.value for key, entry in entries.items()})
        problems += with_location(wrong, file, name)
        if policy is not None:
            found[policy.index] = own.of_cluster(cluster.is_strong)
    if problems:
        raise ConfigError(problems)
    return found
