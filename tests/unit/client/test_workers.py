"""The limits of the pool of transfers."""

import threading

from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob, Workers

PATIENCE_S = 30


def test_small_jobs_exceed_the_limit_of_the_large_ones():
    workers, all_started, large_counts = Workers(2, lambda: None, small_at_once=8), threading.Barrier(5), []

    def run():
        all_started.wait(PATIENCE_S)
        large_counts.append(sum(each.size_bytes > 1 for each in workers.progress.under_way()))
        return JobResult(JobStatus.COPIED, "")

    def run_last():
        return JobResult(JobStatus.COPIED, "")

    large, small = TransferJob("large", "", 1 << 20, run), TransferJob("small", "", 1, run)
    jobs = [large, large, TransferJob("last", "", 1 << 20, run_last), small, small, small]
    assert [each.kind for each in workers.run(jobs)] == [JobStatus.COPIED] * 6
    assert max(large_counts) <= 2
