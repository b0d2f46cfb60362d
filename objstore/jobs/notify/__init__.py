"""The container-notifier daemon, which delivers the queued events of buckets to their targets."""
