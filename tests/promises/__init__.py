"""Tests of backward compatibility: names in scripts and files, cluster directories, and upgrades."""
