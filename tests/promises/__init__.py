"""Tests of backward compatibility: names in scripts and files, cluster directories, and the protocol between nodes."""
