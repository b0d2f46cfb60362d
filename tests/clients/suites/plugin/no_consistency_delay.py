"""Removes the 15 seconds that botocore's tests wait for each new bucket, because AWS is eventually consistent there."""


def pytest_runtest_setup(item):
    if hasattr(item.cls, "DEFAULT_DELAY"):
        item.cls.DEFAULT_DELAY = 0
