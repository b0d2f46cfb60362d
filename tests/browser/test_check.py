"""The check in the console: its start, its verdict, the names of damaged objects, and a repair."""

import pytest

from tests.support.planting import Bucket, Drives, prepared


@pytest.mark.long
def test_a_check_names_damage_and_repairs_a_copy(person, tmp_path):
    cluster = prepared(tmp_path / "c", has_console=True).start("--no-daemons")
    try:
        bucket, drives = Bucket(cluster, "photos", "packed"), Drives(cluster)
        for key in ("<b>lost", "thin", "whole"):
            bucket.put(key)
        person.opens(cluster.console_url)
        person.logs_in("cluster:admin", cluster.key("cluster:admin"))
        person.follows("Check")
        person.sees("No check has finished")
        person.presses("Start a check")
        person.types("Bucket", "absent")
        person.presses("Start")
        person.sees("no account has such a bucket")

        drives.lose(bucket.path("<b>lost"))
        drives.lose(bucket.path("thin"), 1)
        person.presses("Start a check")
        person.types("Share of the data to read (%)", "100")
        person.sees(f"objstore check --cluster {cluster.directory.root} --read-data")
        person.types("Bucket", "admin/photos")
        person.presses("Start")
        person.presses("Stop")
        person.sees("A check was interrupted")
        person.presses("Continue")
        person.presses("Start")
        person.sees("Some data cannot be read or listed.")
        person.sees("admin/photos/<b>lost")
        assert "AUTH_" not in person.page()
        person.sees("It has 2 of its 3 replicas")
        person.sees("Current objects")

        bucket.ask("DELETE", "<b>lost")
        person.presses("Start a check")
        person.ticks("Repair copies and rows, and remove what is proven to be unused")
        person.presses("Start")
        person.sees("missing copy, repaired")
        person.sees("All data is there")
        assert len(drives.copies(bucket.path("thin"))) == 3
    finally:
        cluster.close()
