"""The page for the second site."""

import pytest

from tests.support.sites import caught_up, eventually, site_status, small_cluster, token_of


@pytest.mark.long
def test_a_cluster_becomes_a_standby_and_takes_over(person, tmp_path):
    with small_cluster(tmp_path / "a") as first, small_cluster(tmp_path / "b", has_console=True) as second:
        second.add_user("own:operator", "a-long-key", ".admin", ".reseller_admin")
        eventually(lambda: second.key("own:operator"), "the user exists")
        person.opens(second.console_url)
        person.logs_in("own:operator", "a-long-key")
        person.follows("Second site")
        person.presses("Become a standby")
        person.types("Token", token_of(first))
        person.types("This site's endpoint, as the other reaches it", second.endpoint)
        person.presses("Join")
        person.sees(f"This site is the standby of {first.endpoint}")
        caught_up(second, first)
        person.sees("Everything acknowledged before")
        person.presses("Fail over to this site")
        person.presses("Fail over")
        person.sees("This site is active")
        eventually(lambda: site_status(first)["role"] == "standby", "the first site has stepped down", first)
        person.presses("Unpair")
        person.presses("End the pairing")
        eventually(lambda: site_status(second)["role"] == "", "the pairing has ended", second)
        person.presses("Add a standby")
        person.types("This site's endpoint, as the other reaches it", second.endpoint)
        person.presses("Create token")
        person.sees("Give this to the standby")
        assert site_status(second)["role"] == "inviting"
