"""The known differences from the Python names and signatures of earlier releases, each with its reason.

An entry is the key that the failing test prints. An entry that begins with a release is about callers, and the others
are about implementations of a protocol.
"""

PROVIDED = {
    "objstore.authz.iam.service:IdentityService",
    "objstore.http.wsgi.environ:BucketNames",
    "objstore.http.wsgi.environ:InfoService",
    "objstore.http.wsgi.events:EventService",
    "objstore.http.wsgi.moves:MoveService",
    "objstore.http.wsgi.readiness:Readiness",
}
"""The protocols that only the proxy implements. Filters call them, so they may gain members and optional parameters."""


def _keys(prefix: str, names: str) -> list[str]:
    return [prefix + name for name in names.split()]


TOLERATED = {
    "The callers do without it (placement_of() and RelinkJob), except for objstore-object-relinker.": _keys(
        "objstore.storage.engine:Engine.", "link_ahead placement relink"
    ),
    "An adapter in changed_calls.py wraps an implementation of release 0.3.": [
        "objstore.admin.importing.model:BucketPair.has_object",
        "objstore.object.passes.expire.daemon:BatchExpiry.expire(sharded)",
    ],
    "Only the import of identities calls it, and release 0.3 had none.": _keys(
        "objstore.admin.importing.passes:ImportObserver.", "identities_done identity_changed notice"
    ),
    "Only the protocol's declaration has changed. Its implementations take the released call.": [
        "0.2 objstore.object.passes.expire:Together.expire",
        "0.2 objstore.object.update:Delivery.deliver",
        "0.3 objstore.admin.importing.model:BucketPair.prepare",
        "0.3 objstore.object.passes.expire.daemon:BatchExpiry.expire",
        "0.3 objstore.object.updates.container_updates:UpdateDelivery.deliver",
    ],
}
"""The differences that a program does not notice. A new entry needs a test that shows it."""

LOST = {
    "Release 0.4 requires it of implementations. No setting or entry point can install one.": [
        "objstore.peers.exchange:Pool.is_unreachable",
        "objstore.proxy.policy_types.interface:ObjectWriter.stage",
    ],
    "Release 0.3 requires it of implementations. No setting or entry point can install one.": [
        "objstore.admin.users.operations:AnyUsers.can_reveal_keys",
        "objstore.daemon.context:PipelineOf.__call__(decrypts)",
        "objstore.middleware.auth.tempauth.users:UserStore.verify_key",
        *_keys("objstore.peers.exchange:", "LocalReader.archives LocalReader.respond Pool.write_channel"),
        "objstore.replication.databases.replicator:ReplicationHooks.after_exchange",
        "objstore.replication.objects.ssync_sender:SsyncSource.close",
        "objstore.storage.body:StoredBody.preadinto",
        "objstore.storage.engine:Writer.commit(fragment)",
        *_keys(
            "objstore.storage.engine:Engine.",
            "abort_version batch change_tokens check_free_space commit_version discard_version is_aborted maintain "
            "open(preferences) overlooked(since_ns) packed partition partitions quarantine(index) remove_fragment "
            "store(fragment) unresolved_promises",
        ),
    ],
    "Release 0.3 replaced this evaluator, which computed wrong condition values.": [
        *_keys("0.2 objstore.http.environ:", "S3Request S3Request.also"),
        "0.2 objstore.http.condition_values:ConditionValues",
        *_keys(
            "0.2 objstore.http.condition_values:ConditionValues.",
            "__call__ asked parameter part_of_user request s3_header version",
        ),
    ],
    "Release 0.3 gave each policy its own engine, and these fields held the single one or its contents.": [
        "0.2 objstore.object.context:ObjectContext.engine",
        "0.2 objstore.object.device_source:DeviceSource.places",
        "0.2 objstore.object.handlers.ssync:SsyncHandler.places",
        *_keys("0.2 objstore.object.passes.deliver:Deliverer.", "engine places"),
        *_keys("0.2 objstore.object.passes.replicate:ObjectReplicator.", "engine places"),
        "0.2 objstore.object.passes.unreported:UnreportedRows.policies",
        "0.2 objstore.storage.memory:MemoryEngine",
        *_keys(
            "0.2 objstore.storage.memory:MemoryEngine.",
            "deferred directories earlier_promises marks promises quarantined",
        ),
    ],
}
"""What releases 0.3 and 0.4 broke before a test checked it. This table must not grow."""

KEYS = {key for table in (TOLERATED, LOST) for keys in table.values() for key in keys}
