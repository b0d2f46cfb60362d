"""An engine that keeps objects in the memory of one process, for tests.

It shares only the pure rules with the packed engine, so a cluster that runs on it shows that no other code depends on
the layout of files. It has neither rsync nor local reads. An object server and its daemons must run in one process.
"""
