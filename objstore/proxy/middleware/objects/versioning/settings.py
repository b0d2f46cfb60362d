"""The options of [filter:versioned_writes]."""

from dataclasses import dataclass

from objstore.runtime.config.settings import Settings, boolean, setting


@dataclass(frozen=True)
class VersionedWritesSettings(Settings):
    allow_versioned_writes: bool = setting(
        "true", boolean, "Allow X-Versions-Location and X-History-Location. If disabled, setting them returns 412."
    )
    allow_object_versioning: bool = setting(
        "true", boolean, "Allow X-Versions-Enabled. If disabled, setting it returns 412."
    )
