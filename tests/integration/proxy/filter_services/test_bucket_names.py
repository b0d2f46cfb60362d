"""With strong consistency, every proxy sees the same owner of a bucket."""

from objstore.proxy.filter_services.bucket_names import ClaimedNames


def test_a_bucket_that_is_made_and_changes_hands_is_so_at_once_on_the_other_machine(machines):
    here, there = (ClaimedNames(proxy.app._services, proxy.app.infos) for proxy in machines)
    for account in ("AUTH_a", "AUTH_b"):
        assert there.owner({}, "photos") is None
        assert here.claim({}, "photos", account) == account
        assert machines[0].put(f"/v1/{account}/photos").status == 201
        assert there.owner({}, "photos") == account
        assert machines[0].delete(f"/v1/{account}/photos").status == 204
        here.release("photos", account)
