"""Writers that use boto3 and whichever of two sites accepts their requests, until their standard input ends.

    python site_writers.py ENDPOINT ENDPOINT

They print a JSON list for each step: the action, the bucket, the key, the body and the version's id. The actions are
`put` and `deleted` for what was acknowledged, and `deleting` before a deletion.
"""

import itertools
import json
import sys
import threading

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

CONFIG = Config(retries={"total_max_attempts": 1}, connect_timeout=5, read_timeout=30)
PAUSE_S = 0.15


def write(name, bucket, clients, stop):
    def acknowledged(method, **arguments):
        """Returns the response, or None after a failure, which makes the writer try the other site next."""
        if stop.wait(PAUSE_S):
            sys.exit()
        try:
            return getattr(clients[0], method)(Bucket=bucket, **arguments)
        except BotoCoreError, ClientError:
            clients.reverse()
            return None

    def note(*words):
        sys.stdout.write(json.dumps(words) + "\n")
        sys.stdout.flush()

    for number in itertools.count():
        key, body = f"{name}/{number if number % 3 else 'hot'}", f"{number:06}"
        if response := acknowledged("put_object", Key=key, Body=body.encode()):
            note("put", bucket, key, body, response.get("VersionId"))
        if number % 6 == 5:
            note("deleting", bucket, key := f"{name}/{number - 4}", None, None)
            if acknowledged("delete_object", Key=key):
                note("deleted", bucket, key, None, None)


def main(endpoints):
    stop, threads = threading.Event(), []
    for name, bucket in enumerate(["plain", "versions", "versions"]):
        clients = [boto3.client("s3", endpoint_url=each, config=CONFIG) for each in endpoints]
        threads.append(threading.Thread(target=write, args=(name, bucket, clients, stop)))
        threads[-1].start()
    sys.stdin.read()
    stop.set()
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    main(sys.argv[1:])
