"""What to use in place of each MINIO_* variable that `objstore server` does not read."""

import re

from objstore.cli.minio.variables import MinioVariables

_SET = "use objstore config set with"
_EQUIVALENTS = (
    (
        r"(NOTIFY|AUDIT)_WEBHOOK_(CLIENT_|TLS_).*",
        "a webhook has no client certificate; to trust a private authority, use objstore events add --ca-file",
    ),
    (
        r"(NOTIFY|AUDIT)_WEBHOOK_(QUEUE_DIR|BATCH_|MAX_RETRY|RETRY_|HTTP_|COMMENT).*",
        "undelivered events are always kept on the drives and retried; see objstore events list",
    ),
    (r"(NOTIFY|AUDIT)_WEBHOOK_.*", "the target also needs its ENABLE variable, set to on"),
    (r"NOTIFY_(KAFKA|AMQP|REDIS)_.*", "add the target with objstore events add"),
    (r"NOTIFY_.*", "objstore events add supports webhooks, Kafka, AMQP and Redis"),
    (r"AUDIT_.*", f"add the target with objstore events add, and {_SET} audit_target"),
    (r"LOGGER_.*", "the logs go to standard output, as JSON with --json"),
    (
        r"IDENTITY_OPENID_REDIRECT_URI.*",
        "the redirect URI is always the console's address with a final slash; register that at the provider",
    ),
    (r"IDENTITY_OPENID_.*", "see doc/operations/single-sign-on.md; only one provider is set up from variables"),
    (r"IDENTITY_LDAP_.*", "use the ldapauth filter; see doc/operations/identity.md"),
    (r"(IDENTITY|POLICY)_.*", "use the users, roles and policies of objstore iam"),
    (r"KMS_.*", "only MINIO_KMS_SECRET_KEY is read; see doc/operations/encryption.md for named keys and Vault"),
    (r"PROMETHEUS_.*", "objstore metrics prints the scrape configuration for /metrics, which needs a token"),
    (
        r"BROWSER_REDIRECT",
        "the console works at any address that leads to its port, and the API never redirects to it",
    ),
    (r"BROWSER_.*", "objstore config get --all lists the console's settings"),
    (r"STORAGE_CLASS_.*|ERASURE_.*", "use OBJSTORE_POLICY=NAME:K+M for a new cluster, or objstore policy add"),
    (r"API_REQUESTS_.*", f"{_SET} proxy-server.max_clients"),
    (r"API_STALE_UPLOADS_.*", "use a lifecycle rule that aborts incomplete uploads; see objstore bucket lifecycle"),
    (r"(SCANNER|HEAL)_.*", f"{_SET} the settings of object-auditor and object-replicator"),
    (r"ILM_.*", f"{_SET} the settings of container-lifecycle"),
    (r"COMPRESS.*", "objstore does not compress objects"),
    (r"(ROOT_USER|ROOT_PASSWORD|ACCESS_KEY|SECRET_KEY)_OLD", "changed root keys take effect without the old ones"),
    (r"API_PORT_NUMBER", "use MINIO_ADDRESS"),
    (r"CONSOLE_PORT_NUMBER", "use MINIO_CONSOLE_ADDRESS"),
    (r"DATA_DIR|DISTRIBUTED_.*", "use MINIO_VOLUMES"),
    (r"OPTS", "give its options on the command line"),
    (r"UPDATE.*|CALLHOME_.*|SUBNET_.*|LICENSE", "objstore never contacts a vendor, and needs no licence"),
    (r"CI_CD|ROOTDRIVE_.*|ROOTDISK_.*", "objstore accepts drives on the system's disk without it"),
)
_OTHERWISE = "objstore has no such setting; objstore config get --all lists those that it has"
_PROTECTIONS = {
    "MINIO_POLICY_PLUGIN_URL": "requests that the plugin denies would be allowed; use the policies of objstore iam",
    "MINIO_POLICY_OPA_URL": "requests that the agent denies would be allowed; use the policies of objstore iam",
    "MINIO_KMS_KES_ENDPOINT": "the keys would be on this machine; see doc/operations/encryption.md for key managers",
    "MINIO_KMS_SERVER": "the keys would be on this machine; see doc/operations/encryption.md for key managers",
}
_ROOT_ACCESS = "MINIO_API_ROOT_ACCESS"


def lost_protection(variables: MinioVariables) -> str:
    """Returns why a start is refused if it would ignore a variable that protects MinIO's data, or else ''."""
    lost = {name: why for name, why in _PROTECTIONS.items() if variables.text(name)}
    if not variables.is_on(_ROOT_ACCESS, True):
        lost[_ROOT_ACCESS] = "the root keys would work; give them new, secret values"
    return "; ".join(f"{name} is not supported: {why}, and remove the variable" for name, why in lost.items())


def warning_for(name: str) -> str:
    """Returns the warning about a variable. It does not include the value, which may be a secret."""
    key = name.removeprefix("MINIO_")
    advice = next((text for pattern, text in _EQUIVALENTS if re.fullmatch(pattern, key)), _OTHERWISE)
    return f"warning: {name if name.isprintable() else repr(name)} has no effect: {advice}"
