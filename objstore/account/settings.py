"""Settings of the account server."""

from dataclasses import dataclass

from objstore.backend.dbserver.settings import DatabaseServerSettings


@dataclass(frozen=True)
class AccountServerSettings(DatabaseServerSettings):
    """How the account server stores and serves accounts."""
