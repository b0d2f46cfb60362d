"""Pure rules for the filters that a proxy pipeline must contain, and for their order.

The rules are applied while the ini file is loaded, before any filter is built. They work on the names in the pipeline
line. `proxy-logging`, `proxy_logging` and the egg name all mean the same filter, and `cache` is Swift's name for
memcache.
"""

from collections.abc import Sequence

from objstore.runtime.config.filters import PROXY_FILTERS

_ALIASES = {each.title.replace("-", "_"): each.name for each in PROXY_FILTERS} | {"proxy_server": "proxy"}
KEYMASTERS = ("keymaster", "kmip_keymaster", "kms_keymaster", "vault_keymaster")
_MAY_REPEAT = frozenset({"proxy_logging"})


MANDATORY = {
    "catch_errors": "every response needs a transaction id, and no exception may reach a client",
    "gatekeeper": "without it clients could send internal headers",
    "s3api": "without it S3 requests are not served; to disable S3, set enabled = no in [filter:s3api]",
    "metrics": "without it /metrics is not served; to disable it, set enabled = no in [filter:metrics]",
    "listing_formats": "without it every listing is JSON",
    "copy": "without it COPY and X-Copy-From are ignored",
    "slo": "without it a manifest would be stored and read as plain data",
    "dlo": "without it X-Object-Manifest would be stored and never followed",
    "versioned_writes": "without it a PUT to a versioned container would destroy the previous version",
    "symlink": "without it symlinks would read as empty objects",
}
"""The filters without which responses would be wrong or unsafe, each with the reason."""
_RANKS = {each.name: rank for rank, each in enumerate(PROXY_FILTERS)}

# (earlier, later, reason): if both filters are in the pipeline, they must be in this order.
_ORDER = (
    ("gatekeeper", "proxy_logging", "internal headers must be removed before any filter reads them"),
    ("gatekeeper", "memcache", "internal headers must be removed before any filter reads them"),
    ("gatekeeper", "listing_formats", "internal headers must be removed before any filter reads them"),
    ("gatekeeper", "tempauth", "internal headers must be removed before any filter reads them"),
    ("gatekeeper", "ldapauth", "internal headers must be removed before any filter reads them"),
    ("gatekeeper", "authtoken", "internal headers must be removed before any filter reads them"),
    ("gatekeeper", "copy", "internal headers must be removed before any filter reads them"),
    ("gatekeeper", "s3api", "internal headers must be removed before any filter reads them"),
    *(
        ("s3api", name, "it translates S3 requests into Swift API requests")
        for name in (
            "cname_lookup",
            "domain_remap",
            "listing_formats",
            "bulk",
            "tempurl",
            "formpost",
            "ratelimit",
            "authtoken",
            "keystoneauth",
            "ldapauth",
            "tempauth",
            "copy",
            "slo",
            "versioned_writes",
        )
    ),
    ("memcache", "authtoken", "validated tokens are stored in the cache"),
    ("authtoken", "keystoneauth", "a client must be authenticated before it is authorized"),
    ("keystoneauth", "tempauth", "accounts that do not belong to a Keystone project are left to the later auth filter"),
    ("keystoneauth", "ldapauth", "accounts that do not belong to a Keystone project are left to the later auth filter"),
    ("tempurl", "authtoken", "a temporary URL needs no token"),
    ("formpost", "authtoken", "a signed form needs no token"),
    ("container_sync", "authtoken", "a request signed by another cluster needs no token"),
    ("bulk", "authtoken", "each subrequest of a bulk request is authorized separately"),
    ("memcache", "tempauth", "tokens and users are looked up in the cache"),
    ("s3api", "metrics", "the host of a request may name a bucket"),
    ("domain_remap", "metrics", "the host of a request may name a container"),
    *(
        ("metrics", name, "the metrics token is not a user's token")
        for name in ("authtoken", "keystoneauth", "ldapauth", "tempauth")
    ),
    ("listing_formats", "copy", "listings are converted at the edge"),
    ("cname_lookup", "domain_remap", "an alias must be resolved to a host that domain_remap recognizes"),
    ("cname_lookup", "listing_formats", "listings are recognized by their path"),
    ("domain_remap", "listing_formats", "listings are recognized by their path"),
    ("listing_formats", "staticweb", "directory pages are rendered from JSON listings"),
    ("bulk", "tempauth", "each subrequest of a bulk request is authorized separately"),
    ("bulk", "ldapauth", "each subrequest of a bulk request is authorized separately"),
    ("bulk", "keystoneauth", "each subrequest of a bulk request is authorized separately"),
    ("container_sync", "tempauth", "a request signed by another cluster needs no token"),
    ("container_sync", "ldapauth", "a request signed by another cluster needs no token"),
    ("container_sync", "keystoneauth", "a request signed by another cluster needs no token"),
    ("tempurl", "tempauth", "a temporary URL is its own authorization"),
    ("tempurl", "ldapauth", "a temporary URL is its own authorization"),
    ("tempurl", "keystoneauth", "a temporary URL is its own authorization"),
    ("formpost", "tempauth", "a signed form is its own authorization"),
    ("formpost", "ldapauth", "a signed form is its own authorization"),
    ("formpost", "keystoneauth", "a signed form is its own authorization"),
    ("tempauth", "staticweb", "websites are served only to clients that are not authenticated"),
    ("ldapauth", "staticweb", "websites are served only to clients that are not authenticated"),
    ("keystoneauth", "staticweb", "websites are served only to clients that are not authenticated"),
    ("tempauth", "list_endpoints", "the auth filter identifies reseller administrators"),
    ("keystoneauth", "list_endpoints", "the auth filter identifies reseller administrators"),
    ("ldapauth", "list_endpoints", "the auth filter identifies reseller administrators"),
    ("ldapauth", "xprofile", "the auth filter identifies reseller administrators"),
    ("tempauth", "xprofile", "the auth filter identifies reseller administrators"),
    ("keystoneauth", "xprofile", "the auth filter identifies reseller administrators"),
    ("tempauth", "account_quotas", "the auth filter identifies the reseller administrators who may set quotas"),
    ("ldapauth", "account_quotas", "the auth filter identifies the reseller administrators who may set quotas"),
    ("keystoneauth", "account_quotas", "the auth filter identifies the reseller administrators who may set quotas"),
    ("copy", "container_quotas", "a copy counts by the size of its source"),
    ("copy", "account_quotas", "a copy counts by the size of its source"),
    ("tempauth", "copy", "the auth filter authorizes both the source and the target of a copy"),
    ("ldapauth", "copy", "the auth filter authorizes both the source and the target of a copy"),
    ("keystoneauth", "copy", "the auth filter authorizes both the source and the target of a copy"),
    ("bulk", "read_only", "each write of a bulk request is checked separately"),
    ("slo", "read_only", "deleting a large object deletes segments, which may be in other containers"),
    ("copy", "slo", "copying a large object copies its content"),
    ("copy", "versioned_writes", "the object that a copy replaces must become a version"),
    ("slo", "versioned_writes", "a version of a large object is its manifest"),
    ("dlo", "versioned_writes", "a version of a large object is its manifest"),
    ("versioned_writes", "symlink", "the current version is a symlink"),
    *(
        (name, "encryption", "it must read and write plaintext")
        for name in ("bulk", "staticweb", "copy", "slo", "dlo", "versioned_writes", "symlink")
    ),
    *((name, "encryption", "encryption gets its keys from the keymaster") for name in KEYMASTERS),
)

# (filter, the filter that it requires, reason)
_NEEDS = (
    ("keystoneauth", "authtoken", "without it no client is authenticated, and all clients are denied"),
    ("authtoken", "keystoneauth", "without it the users of valid tokens are not authorized"),
)


def canonical(name: str) -> str:
    """Returns the canonical name of a filter: 'proxy-logging' -> 'proxy_logging', 'cache' -> 'memcache'."""
    name = name.rpartition("#")[2].replace("-", "_")
    return _ALIASES.get(name, name)


def complete(names: Sequence[str]) -> tuple[list[str], list[str]]:
    """Returns the pipeline with the missing mandatory filters inserted, and a note for each insertion.

    `names` ends with the application. A filter is inserted directly before the first filter that follows it in
    runtime/config/filters.py, or else in the innermost position. Filters that are not listed there, such as a
    third-party auth filter, therefore stay outside it.
    """
    full, notes = list(names), []
    for missing, why in MANDATORY.items():
        known = _outside([canonical(name) for name in full[:-1]])
        if missing in known:
            continue
        inner = (index for index, name in enumerate(known) if _RANKS.get(name, -1) > _RANKS[missing])
        position = next(inner, len(known))
        full.insert(position, missing)
        before = full[position - 1] if position else "the client"
        notes.append(f"{missing}: missing from the pipeline, inserted after {before}; {why}")
    return full, notes


def problems(names: Sequence[str]) -> list[str]:
    """Returns the problems with the order of a complete pipeline, if any."""
    known = [canonical(name) for name in names]
    found = []
    if not known:
        return ["the pipeline is empty; it must end with the proxy-server application"]
    if known[0] != "catch_errors" and "catch_errors" in known:
        found.append("catch_errors must be the first filter, or failures in earlier filters have no transaction id")
    for name in sorted({name for name in known if known.count(name) > 1 and name not in _MAY_REPEAT}):
        found.append(f"{name} appears in the pipeline {known.count(name)} times; it must appear only once")
    masters = [name for name in KEYMASTERS if name in known]
    if "encryption" in known and len(masters) != 1:
        found.append(f"encryption needs one of {', '.join(KEYMASTERS)} before it; there are {len(masters)}")
    for earlier, later, why in _ORDER:
        if earlier in known and later in known and known.index(earlier) > known.index(later):
            found.append(f"{earlier} must come before {later}: {why}")
    for name, needed, why in _NEEDS:
        if name in known and needed not in known:
            found.append(f"{name} needs {needed} in the pipeline: {why}")
    return found


def innermost(names: Sequence[str]) -> int:
    """Returns the index of the first keymaster or encryption filter, or else of the application, which ends `names`."""
    encrypting = (*KEYMASTERS, "encryption")
    return next((index for index, name in enumerate(names) if canonical(name) in encrypting), len(names) - 1)


def _outside(known: list[str]) -> list[str]:
    """Returns the filters without those that must stay innermost.

    These are encryption and its keymaster, and a second proxy-logging directly before the application, which logs
    subrequests.
    """
    at = innermost([*known, ""])
    if at < len(known):
        return known[:at]
    return known[:-1] if known.count("proxy_logging") > 1 and known[-1] == "proxy_logging" else known
