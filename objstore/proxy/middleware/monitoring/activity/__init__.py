"""Turns a proxy's finished requests into records (core/activity/record.py), and passes them to their consumers."""
