"""drive-audit.conf: the settings of objstore-drive-audit. The names and defaults are Swift's."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from objstore.runtime.config.errors import ConfigError, ConfigProblem, with_location
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.settings import Settings, boolean, number, setting, text

SECTION = "drive-audit"
PATTERN_PREFIX = "regex_pattern_"
DEFAULT_PATTERNS = (r"\berror\b.*\b(sd[a-z]{1,2}\d?)\b", r"\b(sd[a-z]{1,2}\d?)\b.*\berror\b")


@dataclass(frozen=True)
class DriveAuditSettings(Settings):
    """Run the audit from cron. It unmounts drives that have errors in the kernel log, and the other drives take over.

    Keys named regex_pattern_1, regex_pattern_2 and so on replace the two default patterns, which match errors of sda to
    sdzz. Each pattern has one group, which captures the kernel's name for the drive or partition. For NVMe, use
    \\berror\\b.*\\b(nvme\\d+n\\d+(?:p\\d+)?)\\b"""

    WILDCARDS: ClassVar[tuple[str, ...]] = (PATTERN_PREFIX,)

    device_dir: str = setting("/srv/node", text, "The directory under which the drives are mounted.")
    minutes: int = setting("60", number(1), "How many minutes of the log are searched.")
    error_limit: int = setting("1", number(1), "The number of errors in that period at which a drive has failed.")
    recon_cache_path: str = setting(
        "/var/cache/swift", text, "The directory in which error counts are stored for objstore-recon."
    )
    unmount_failed_device: bool = setting("yes", boolean, "Unmount a failed drive. With no, it is only reported.")
    log_file_pattern: str = setting(
        "/var/log/kern.*[!.][!g][!z]", text, "A pattern that matches the kernel's log files."
    )
    log_to_console: bool = setting(
        "no", boolean, "Accepted for compatibility with Swift. Findings are always printed.", advanced=True
    )
    log_max_line_length: int = setting("0", number(0), "Accepted for compatibility with Swift.", advanced=True)
    log_name: str = setting("drive-audit", text, "Accepted for compatibility with Swift.", advanced=True)
    log_facility: str = setting("LOG_LOCAL0", text, "Accepted for compatibility with Swift.", advanced=True)
    log_level: str = setting("INFO", text, "Accepted for compatibility with Swift.", advanced=True)
    log_address: str = setting("/dev/log", text, "Accepted for compatibility with Swift.", advanced=True)


def load_drive_audit(path: Path) -> tuple[DriveAuditSettings, tuple[re.Pattern[str], ...]]:
    """Returns the settings and patterns in a file. Raises ConfigError with all its problems."""
    ini = read_ini(path)
    if SECTION not in ini.sections:
        raise ConfigError([ConfigProblem(str(path), "", "", "", f"a section [{SECTION}]")])
    pairs = ini.own_pairs(SECTION)
    settings, wrong = DriveAuditSettings.from_pairs(pairs)
    problems = with_location(wrong, str(path), SECTION)
    patterns, bad = _patterns(settings.extra)
    problems += [ConfigProblem(str(path), SECTION, key, settings.extra[key], expected) for key, expected in bad]
    if problems:
        raise ConfigError(problems)
    return settings, patterns


def _patterns(extra: Mapping[str, str]) -> tuple[tuple[re.Pattern[str], ...], list[tuple[str, str]]]:
    """Returns the compiled patterns, and (key, expected) for each pattern that cannot be used."""
    found, bad = [], []
    for key, value in sorted(extra.items()):
        try:
            pattern = re.compile(value)
        except re.error as error:
            bad.append((key, f"a regular expression ({error})"))
            continue
        if pattern.groups != 1:
            bad.append((key, "exactly one group, which captures the drive's name"))
        else:
            found.append(pattern)
    return tuple(found) or tuple(map(re.compile, DEFAULT_PATTERNS)), bad
