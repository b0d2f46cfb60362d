"""The steps of the upgrade (migrate/), in their order. Pure.

swift.conf names those that a machine has completed, and a new cluster has them all. A release refuses a name that it
does not know, so no release can start on a store that a later one has changed.
"""

from enum import StrEnum


class UpgradeStep(StrEnum):
    SETTINGS = "settings"
    CLEANUP = "cleanup"
    TUNING = "tuning"
    DRIVES = "drives"
    REPLICAS = "replicas"
    ROWS = "rows"
    VERSIONS = "versions"
    UPLOADS = "uploads"


LIMIT_MINUTES = 15
"""The longest downtime that a start accepts by itself."""
ALL_STEPS = frozenset(UpgradeStep)
CLUSTER_STEPS = frozenset({UpgradeStep.REPLICAS, UpgradeStep.ROWS, UpgradeStep.VERSIONS, UpgradeStep.UPLOADS})
"""These need all storage servers. Every machine takes the first, and one takes the others for the whole cluster."""
MACHINE_STEPS = ALL_STEPS - CLUSTER_STEPS
REQUIRED_STEPS = ALL_STEPS - {UpgradeStep.CLEANUP}
"""The steps without which a store must not serve. CLEANUP changes nothing that the servers read."""

FORMAT_KEY, EXEMPT_KEY, CONVERT_KEY = "stored_format", "unauthenticated_hosts", "convert_to"
RETIRED_KEYS = frozenset({FORMAT_KEY, EXEMPT_KEY, CONVERT_KEY})
"""The keys that CLEANUP removes from swift.conf. Until then, only migrate/upgrade/old_settings.py reads them."""
