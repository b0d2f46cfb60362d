import pytest

from objstore.core.account_names import full_account, short_account


@pytest.mark.parametrize(
    ("full", "short"),
    [
        ("AUTH_photos", "photos"),
        ("AUTH_my_team", "AUTH_my_team"),
        ("AUTH_", "AUTH_"),
        ("AUTH_.hidden", "AUTH_.hidden"),
        ("SERVICE_photos", "SERVICE_photos"),
        (".expiring", ".expiring"),
    ],
)
def test_a_short_name_leads_back_to_its_account(full, short):
    assert (short_account(full), short_account(f"{full}/a_b")) == (short, f"{short}/a_b")
    assert full_account(short) == full_account(full) == full


@pytest.mark.parametrize(("own", "full"), [("KEY_1234", "KEY_photos"), ("team", "photos"), ("my_team", "photos")])
def test_a_short_name_gets_the_prefix_of_the_own_account(own, full):
    assert full_account("photos", own) == full
