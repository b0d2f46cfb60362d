"""Fills a versioned bucket of a running cluster through the Swift API, and reads all its versions back."""

import json

VERSIONS_OF_KEY = 3
VERSIONED = {"X-Versions-Enabled": "true"}


def fill(cluster, bucket, key_count):
    """Returns the body of each key's versions, by key and id."""
    assert cluster.request("PUT", f"/{bucket}", None, VERSIONED)[0] == 201
    written = {}
    for number in range(key_count * VERSIONS_OF_KEY):
        path, body = f"/{bucket}/{number % key_count:03}", b"%d" % number * (1 if number else 1_100_000)
        written[path, cluster.request("PUT", path, body)[1]["x-object-version-id"]] = body
    return written


def check(cluster, bucket, written):
    rows = json.loads(cluster.request("GET", f"/{bucket}", query="?versions&format=json")[2])
    assert sorted((f"/{bucket}/{row['name']}", row["version_id"]) for row in rows) == sorted(written)
    for (path, version), body in written.items():
        assert cluster.request("GET", path, query=f"?version-id={version}")[::2] == (200, body)
    for path, body in {path: body for (path, _), body in written.items()}.items():
        assert cluster.request("GET", path)[::2] == (200, body)
