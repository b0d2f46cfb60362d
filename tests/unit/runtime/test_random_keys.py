import pytest

from objstore.admin.users.operations import new_key
from objstore.cluster.setup.init import first_admin


@pytest.mark.parametrize("generate", [new_key, lambda: first_admin().key], ids=["user", "first user"])
def test_a_generated_key_does_not_look_like_an_option(generate):
    keys = {generate() for _ in range(2000)}
    assert len(keys) == 2000 and not [key for key in keys if key.startswith("-")]
