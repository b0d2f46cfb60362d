"""The settings of a proxy's S3 API, for commands that display them."""

from pathlib import Path

from objstore.admin.section_file import SectionFile
from objstore.proxy.s3.settings import S3Settings
from objstore.runtime.disk.fs import Fs


def s3_settings(proxy_conf: Path) -> S3Settings:
    """Returns the settings, or the defaults if there is no section, since the filter is inserted automatically.

    Raises ConfigError.
    """
    file = SectionFile.of_filter(proxy_conf, "s3api", Fs())
    return S3Settings.from_pairs({key: entry.value for key, entry in file.entries.items()} if file else {})[0]
