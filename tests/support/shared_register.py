"""An in-memory register for the cluster's configuration, for nodes that have agents but no storage servers."""

import threading
from collections.abc import Callable

from objstore.cluster.configuration.document import ClusterConfig
from objstore.proxy.server.register import RegisterUnavailable, WrongRegisterKey


class SharedRegister:
    """before_write: Is called once, between the next writer's read and its write."""

    def __init__(self) -> None:
        self.config, self.write_count, self.is_available = ClusterConfig(), 0, True
        self.before_write: Callable[[], object] | None = None
        self.has_other_key = False
        self._lock = threading.Lock()

    def read(self, *, is_writer: bool = True) -> tuple[ClusterConfig, str]:
        with self._lock:
            if not self.is_available:
                raise RegisterUnavailable("status 503")
            if self.has_other_key:
                raise WrongRegisterKey(str(self.write_count))
            return self.config, str(self.write_count or "")

    def write(self, config: ClusterConfig, etag: str) -> bool:
        interference, self.before_write = self.before_write, None
        if interference is not None:
            interference()
        with self._lock:
            if etag != str(self.write_count or ""):
                return False
            self.config, self.write_count, self.has_other_key = config, self.write_count + 1, False
            return True

    def close(self) -> None:
        pass
