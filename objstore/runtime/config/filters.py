"""The table of all filters, in pipeline order from the client inwards.

A row gives a filter its section in the samples in etc/, and its position when it has to be inserted into a pipeline
(proxy/middleware/pipeline.py). With `is_default`, the filter is part of the pipelines of the samples and of new
clusters. Its factory is the entry point of the same name in the group paste.filter_factory (pyproject.toml), and that
factory declares its settings.
"""

from collections.abc import Collection
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Filter:
    """One filter.

    name: The name of its entry point.
    section: Its name in pipelines, if Swift uses a different one there, and otherwise "".
    """

    name: str
    is_default: bool = False
    section: str = ""

    @property
    def title(self) -> str:
        return self.section or self.name


PROXY_FILTERS = (
    Filter("catch_errors", is_default=True),
    Filter("gatekeeper", is_default=True),
    Filter("healthcheck", is_default=True),
    Filter("proxy_logging", is_default=True, section="proxy-logging"),
    Filter("memcache", is_default=True, section="cache"),
    Filter("name_check"),
    Filter("crossdomain"),
    Filter("s3api", is_default=True),
    Filter("etag_quoter"),
    Filter("cname_lookup"),
    Filter("domain_remap"),
    Filter("listing_formats", is_default=True),
    Filter("metrics", is_default=True),
    Filter("container_sync", is_default=True),
    Filter("bulk", is_default=True),
    Filter("tempurl", is_default=True),
    Filter("formpost", is_default=True),
    Filter("ratelimit", is_default=True),
    Filter("authtoken"),
    Filter("keystoneauth"),
    Filter("ldapauth"),
    Filter("tempauth", is_default=True),
    Filter("list_endpoints", section="list-endpoints"),
    Filter("xprofile"),
    Filter("staticweb", is_default=True),
    Filter("copy", is_default=True),
    Filter("container_quotas", is_default=True, section="container-quotas"),
    Filter("account_quotas", is_default=True, section="account-quotas"),
    Filter("slo", is_default=True),
    Filter("dlo", is_default=True),
    Filter("read_only"),
    Filter("versioned_writes", is_default=True),
    Filter("symlink", is_default=True),
    Filter("keymaster"),
    Filter("kmip_keymaster"),
    Filter("kms_keymaster"),
    Filter("vault_keymaster"),
    Filter("encryption"),
)
STORAGE_FILTERS = (
    Filter("healthcheck", is_default=True),
    Filter("recon", is_default=True),
    Filter("backend_ratelimit"),
    Filter("xprofile"),
)


def filters_of(kind: str) -> tuple[Filter, ...]:
    """Returns the filters for a kind of server: proxy, object, container or account."""
    return PROXY_FILTERS if kind == "proxy" else STORAGE_FILTERS


def default_pipeline(kind: str, optional: Collection[str] = ()) -> list[str]:
    """Returns the names in a new server's pipeline, with the application last. `optional` names further filters."""
    names = [each.title for each in filters_of(kind) if each.is_default or each.name in optional]
    # The outer proxy-logging logs client requests, and the inner one logs subrequests at the debug level.
    inner = ["proxy-logging"] if kind == "proxy" else []
    return [*names, *inner, f"{kind}-server"]
