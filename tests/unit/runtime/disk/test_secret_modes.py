"""runtime/disk/secret_modes.py: the repair of a secret file's mode."""

import pytest

from objstore.runtime.disk.secret_modes import restrict_to_owner


@pytest.fixture
def file(tmp_path):
    (tmp_path / "secret").touch()
    return tmp_path / "secret"


@pytest.mark.parametrize(
    ("mode", "result"), [(0o660, 0o600), (0o777, 0o600), (0o644, 0o600), (0o640, 0o640), (0o400, 0o400)], ids=oct
)
def test_only_a_mode_that_is_too_open_is_changed(file, mode, result):
    file.chmod(mode)
    is_protected, text = restrict_to_owner(file)
    assert (is_protected, bool(text), file.stat().st_mode & 0o777) == (True, mode != result, result)


def test_the_target_of_a_link_is_reported_but_not_changed(file):
    file.chmod(0o644)
    (link := file.with_name("link")).symlink_to(file)
    is_protected, text = restrict_to_owner(link)
    assert not is_protected and "symbolic link" in text
    assert file.stat().st_mode & 0o777 == 0o644
