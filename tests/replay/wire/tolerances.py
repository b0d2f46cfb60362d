"""Where our servers may differ from the recorded ones, each with its reason. Everything else must be as recorded."""

from collections.abc import Mapping

# Response headers whose value is not compared (they must still be there when recorded, unless OPTIONAL names them).
FREE_RESPONSE_HEADERS: Mapping[str, str] = {
    "date": "the clock",
    "x-trans-id": "made by the proxy for each request",
    "x-openstack-request-id": "made by the proxy for each request",
    "server": "names the software",
    "last-modified": "of databases: their creation, by the clock of the server",
}
FREE_IN_REFUSALS: Mapping[str, str] = {
    "content-type": "of the text beside a refusal between servers: for a human with curl; no caller reads it",
}
OPTIONAL_RESPONSE_HEADERS: Mapping[str, str] = {
    "connection": "we keep connections where the reference closed them",
    "date": "refusals of the HTTP layer have none there",
    "content-length": "a 204 has none by RFC 9110; the reference sends 0 with some",
    "content-type": "of an answer without a body",
    "x-trans-id": "echoed by some refusals only",
    "allow": "RFC 9110 wants it in every 405; the reference leaves it out there",
    "x-backend-durable-timestamp": "our proxy does not read it",
    "x-objstore-later": "tells our proxy of a later change that stays in effect; the reference ignores it",
    "x-backend-objstore-primaries": "tells our proxy whose answers count; the reference hides it from clients",
    "x-objstore-consistency": "tells objstore status that this server takes part in majorities",
    "x-backend-objstore-protocol": "tells our callers whether they may use this server",
    "x-objstore-object-lock": "announces that this server refuses unchecked changes of locked versions",
    "x-objstore-snapshots": "announces that this node keeps the versions that a snapshot contains",
    "x-objstore-stubs": "announces that this server knows objects whose body is in another policy",
    "x-objstore-listed": "tells our proxy which container servers have the row; the reference ignores it",
}
# Verbs of the recorded servers that ours do not have yet.
LATER_VERBS: Mapping[str, str] = {}
# Verbs that only our servers answer otherwise than with 405.
OUR_OWN: Mapping[str, str] = {
    "UPDATE": "rows for one container, made at the same time, in one request",
    "COLLECT": "small segments of large objects that lie on one server, in one request",
    "BATCH": "what a daemon asks of many objects of one server, in one request",
}
# By service: times that a database takes from the clock of its server when it is created.
CLOCK_HEADERS: Mapping[str, frozenset[str]] = {
    "account": frozenset({"x-timestamp"}),
    "container": frozenset({"x-timestamp", "x-backend-timestamp", "x-backend-status-changed-at"}),
    "object": frozenset(),
}

# Request headers that are not compared between our proxy or servers and the recorded ones.
FREE_REQUEST_HEADERS: Mapping[str, str] = {
    "x-container-sysmeta-objstore-creator": "records whose usage a container is; the reference stores it unread",
    "x-container-sysmeta-objstore-marks-segments": "spares a search for manifests; the reference stores it unread",
    "x-object-sysmeta-objstore-nonce": "tells two equal versions with one id apart; the reference stores it unread",
    "x-object-sysmeta-reference-authors": "who has stored a symlink; the reference stores it unread",
    "x-object-transient-sysmeta-s3-reference-reads-authors": "the same for a dynamic manifest",
    "host": "names the peer or the client's host; never read",
    "connection": "we keep connections alive",
    "accept-encoding": "the reference's HTTP library adds it, sometimes twice; nothing is encoded",
    "user-agent": "process ids; some reference daemons send none, so nobody may require it",
    "referer": "for logs only; holds addresses",
    "x-trans-id": "made for each client request",
    "x-openstack-request-id": "sent with the autocreate PUT only, for logs",
    "x-auth-token": "a secret that no backend needs",
    "expect": "a small body travels with its head; a node that refuses costs no more than that body",
    "content-length": "0 may be said or left out where there is no body",
    "content-type": "the reference sends an empty one where there is none",
    "transfer-encoding": "a body may be framed either way; an empty one needs no chunks",
}
# Request headers of which only the presence and shape count: the clock, or the place of a node in a ring.
SHAPED_REQUEST_HEADERS: Mapping[str, str] = {
    "x-timestamp": "timestamp",
    "x-put-timestamp": "timestamp",
    "x-delete-timestamp": "timestamp",
    "x-meta-timestamp": "timestamp",
    "x-content-type-timestamp": "timestamp",
    "x-backend-data-timestamp": "timestamp",
    "x-backend-durable-timestamp": "timestamp",
    "last-modified": "date",
    "x-container-host": "hosts",
    "x-container-device": "devices",
    "x-account-host": "hosts",
    "x-account-device": "devices",
    "x-delete-at-host": "hosts",
    "x-delete-at-device": "devices",
    "x-delete-at": "integer",
    "x-delete-at-container": "integer",
    "x-delete-at-partition": "integer",
    "if-modified-since": "date",
    "if-unmodified-since": "date",
}

# Operations that depend on unrecorded actions, or on recordings that are not replayed. The parts of their responses
# that reflect those actions are not compared. If a whole listing was recorded, the rows are first set to that state.
GAPS: Mapping[str, str] = {
    "container.get-json": "objects d0/* and d1/* were uploaded without a tap",
    "container.get-params": "objects d0/* and d1/* were uploaded without a tap",
    "container.get-delimiter": "objects d0/* and d1/* were uploaded without a tap",
    "container.get-reverse": "objects d0/* and d1/* were uploaded without a tap",
    "container.get-path": "objects d0/* and d1/* were uploaded without a tap",
    "container.get-plain": "objects d0/* and d1/* were uploaded without a tap",
    "container.head-after": "objects d0/* and d1/* were uploaded without a tap",
    "footers.slo-list": "objects d0/* and d1/* were uploaded without a tap",
    "footers.dlo-get": "objects d0/* and d1/* were uploaded without a tap",
    "direct-container": "large objects, fragments and expiry ran in between",
    "direct-account": "large objects, fragments and expiry ran in between",
}
COUNT_HEADERS = ("-object-count", "-bytes-used", "-container-count")

# Answers of ours that differ on purpose: by line, the status we give and why.
INSTEAD: Mapping[str, tuple[int, str]] = {
    "direct-container.row-put-missing-headers#1": (400, "malformed input is the caller's mistake, not a crash"),
    "direct-container.row-put-bad-size#1": (400, "malformed input is the caller's mistake, not a crash"),
    "direct-account.cont-put-missing-headers#1": (400, "malformed input is the caller's mistake, not a crash"),
    "direct-account.cont-put-bad-timestamp#1": (400, "malformed input is the caller's mistake, not a crash"),
    "expirer.run#1": (
        204,
        "an account that a container's row brings into being is dated by that row, not by the clock",
    ),
    "expirer.run#2": (
        200,
        "an account that a container's row brings into being is dated by that row, not by the clock",
    ),
}

# Operations recorded while the servers that ours would send on to refused connections.
PEERS_DOWN = frozenset({"container.put-account-down", "updater.put-updates-fail", "updater.post-updates-fail"})

FREE_PARAMETERS: Mapping[str, str] = {
    "format": "of no meaning to a HEAD, and sent with every GET",
    "states": "we ask for shard ranges only once a container says that it has some",
    "multipart-manifest": "read by the filters for large objects alone, which take it away",
    "symlink": "read by the symlink filter alone, which takes it away",
    "versions": "read by the versioning filter alone, which takes it away",
}
# Operations for which the recording kept one request for several servers that were given different peers.
TOLD_ALIKE: Mapping[str, str] = {
    "footers": "same_to keeps the first server's X-Container-Host and X-Backend-Clean-Expiring-Object-Queue",
}
