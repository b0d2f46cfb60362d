"""Searching and following the log files of one directory. admin/cluster_logs.py does it for all nodes."""
