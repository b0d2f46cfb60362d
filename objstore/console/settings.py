"""The settings in [app:main] of console.conf."""

from __future__ import annotations

from dataclasses import dataclass

from objstore.config.settings import Settings, setting, text
from objstore.console.endpoint import url


@dataclass(frozen=True)
class ConsoleSettings(Settings):
    """The proxy must allow the console's origin, such as https://console.example.com:8090, in its cors_allow_origin
    setting. `objstore up` does this automatically when it runs both servers."""

    proxy_conf: str = setting(
        "",
        text,
        "The configuration file of the proxy that the pages use. If empty, it is proxy-server.conf in swift_dir.",
    )
    cluster_directory: str = setting(
        "", text, "The directory of `objstore up` that administrators manage. If empty, administration is disabled."
    )
    storage_endpoint: str = setting(
        "",
        url,
        "The proxy's address as browsers reach it, such as https://storage.example.com. If empty, it is the page's "
        "own host with the port from proxy_conf.",
    )
