"""The settings of [account-upload-reaper], which removes the leftovers of S3 multipart uploads."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import decimal, setting, text


@dataclass(frozen=True)
class AccountUploadReaperSettings(DaemonSettings):
    """Removes abandoned S3 multipart uploads, and parts that no object needs any more."""

    interval: float = setting("3600", decimal(0), "Seconds from the start of one pass to the start of the next.")
    abandoned_after_days: float = setting(
        "30", decimal(0), "Days without a new part after which an incomplete upload is aborted; 0: never."
    )
    internal_client_conf_path: str = setting(
        "", text, "An internal-client.conf with the pipeline to use; empty: the proxy and the filters it needs."
    )
