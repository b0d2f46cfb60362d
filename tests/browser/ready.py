"""Measures how long the console takes to show its login form with an empty browser cache:

    python -m tests.browser.ready [LOADS]

Prints the median, minimum and maximum milliseconds from the page request, and the size and number of the responses.
Requires Chromium.
"""

import statistics
import sys
import tempfile
from pathlib import Path

from tests.browser.conftest import browser_programs
from tests.support.cluster import Cluster, until

# The form is there when the scripts have run; the paint that shows it may be the next one.
_TIMES = """
const [page] = performance.getEntriesByType("navigation");
const [paint] = performance.getEntriesByName("first-contentful-paint");
const files = performance.getEntriesByType("resource").filter((each) => !each.name.includes("/api/"));
const form = document.querySelector("input[name=user]");
return form && paint && page.loadEventEnd ? {
    "first answer": page.responseStart,
    "last file": Math.max(...files.map((each) => each.responseEnd)),
    "form is shown": Math.max(paint.startTime, page.domContentLoadedEventEnd),
    files: files.length + 1,
    bytes: [page, ...files].reduce((sum, each) => sum + each.transferSize, 0),
} : null;
"""


def main(loads: int = 20) -> None:
    chromium, chromedriver = browser_programs()
    from tests.browser.person import started

    with tempfile.TemporaryDirectory() as scratch:
        driver = started(chromium, chromedriver, Path(scratch, "profile"))
        try:
            with Cluster(Path(scratch, "cluster"), nodes=1, replicas=1, has_console=True) as cluster:
                found = []
                for _ in range(loads):
                    driver.get("about:blank")
                    driver.execute_cdp_cmd("Network.clearBrowserCache", {})
                    driver.get(cluster.console_url)
                    found.append(until(lambda: driver.execute_script(_TIMES), "the form is shown"))
        finally:
            driver.quit()
    for name in ("first answer", "last file", "form is shown"):
        times = [each[name] for each in found]
        print(f"{name:15} {statistics.median(times):5.0f} ms   {min(times):.0f} to {max(times):.0f}")
    print(f"{found[0]['files']} files, {found[0]['bytes'] / 1024:.0f} KiB")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
