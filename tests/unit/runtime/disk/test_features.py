"""runtime/disk/features.py: the trials of a file system."""

import errno
import os

import pytest

from objstore.runtime.disk.features import OF_NEW_PLACES, OF_PACKED_ENGINE, missing_feature
from objstore.runtime.disk.fs import Fs

ALL = (*OF_NEW_PLACES, *OF_PACKED_ENGINE)


def refusing(method, code):
    def refuse(*_):
        raise OSError(code, os.strerror(code))

    return type("Refusing", (Fs,), {method: refuse})()


def test_an_ordinary_file_system_has_everything_and_keeps_no_trace(tmp_path):
    assert missing_feature(tmp_path, ALL, Fs()) == ""
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize("code", [errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS, errno.ENOLCK])
@pytest.mark.parametrize(
    ("method", "name"),
    [
        ("link_name", "hard links"),
        ("replace_symlink", "symbolic links"),
        ("set_attributes", "user extended attributes"),
        ("acquire", "file locks"),
    ],
)
def test_a_missing_feature_is_named(tmp_path, method, name, code):
    assert f"does not support {name}; " in missing_feature(tmp_path, ALL, refusing(method, code))
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EIO, errno.EROFS])
def test_a_full_or_failing_drive_lacks_no_feature(tmp_path, code):
    with pytest.raises(OSError, match=os.strerror(code)):
        missing_feature(tmp_path, ALL, refusing("link_name", code))
