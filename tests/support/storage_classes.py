"""Storage classes on in-process storage nodes: COLD and GLACIER are in the policy silver, and WARM is in gold."""

from collections import Counter

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.core.stubs import BODIES_ACCOUNT, BodyContainer
from objstore.jobs.lifecycle.sweep import SWEEP_DAYS, BodySweep
from tests.support.lifecycle import DAY_S, LifecycleWorld
from tests.support.s3_site import S3Site

CLASSES = {"gold": "WARM", "silver": "COLD, GLACIER"}
CLASS = "x-amz-storage-class"
COLD = {CLASS: "COLD"}
ANY_SIZE = "<ObjectSizeGreaterThan>0</ObjectSizeGreaterThan>"


def move(days, storage_class="COLD"):
    return f"<Transition><Days>{days}</Days><StorageClass>{storage_class}</StorageClass></Transition>"


def move_noncurrent(days, storage_class="COLD"):
    content = f"<NoncurrentDays>{days}</NoncurrentDays><StorageClass>{storage_class}</StorageClass>"
    return f"<NoncurrentVersionTransition>{content}</NoncurrentVersionTransition>"


class ClassWorld(LifecycleWorld):
    """`inside` wraps the proxy of the client, but not that of the daemons, which need no keys."""

    def __init__(self, nodes, inside=lambda app: app):
        super().__init__(nodes)
        self.s3 = S3Site(self.proxy, inside=inside, min_segment_size="1")

    def body_containers(self, bucket):
        self.nodes.merge_pending_rows()
        names = {
            job.bucket for daemon in self.daemons for job in daemon.jobs(EVERYTHING) if job.account == BODIES_ACCOUNT
        }
        return sorted(name for name in names if name.endswith(f"\0{bucket}"))

    def bodies(self, bucket):
        """Returns the class and the size of each body that the bucket has in the policies of storage classes."""
        return sorted(
            (BodyContainer.parse(name).storage_class, row["bytes"])
            for name in self.body_containers(bucket)
            for page in self.remover.listings.pages(f"/v1/{BODIES_ACCOUNT}/{name}")
            for row in page.rows
        )

    def sweep(self, bucket, days=8):
        """Runs the sweeps of a week, as if `days` had passed, and returns the sum of the counters."""
        counts, before_s = Counter(), self.remover.clock.now().seconds + (days - 7) * DAY_S
        for name in self.body_containers(bucket):
            for day in range(SWEEP_DAYS):
                BodySweep(self.remover.listings, name, day, before_s).advance(lambda: True, counts)
        return counts

    def listed(self, bucket, **query):
        """Returns the class and the size of each listed object."""
        listing = self.s3("GET", bucket, query=query)
        return list(zip(listing.texts("StorageClass"), map(int, listing.texts("Size")), strict=True))
