"""The location of the files that ship beside the code: sample configuration, units, alert rules and the dashboard."""

from importlib.metadata import files
from pathlib import Path

_SAMPLE = "swift.conf-sample"


def shipped_directory() -> Path | None:
    """Returns etc/ in a checkout, or share/objstore of an installed wheel. Returns None if the files were removed."""
    installed = [Path(str(file.locate())) for file in files("objstore") or () if file.name == _SAMPLE]
    candidates = [Path(__file__).parents[3] / "etc" / _SAMPLE, *installed]
    return next((path.parent.resolve() for path in candidates if path.is_file()), None)
