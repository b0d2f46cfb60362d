"""Tests of the ways in which users and developers install objstore, each from a copy of the checkout."""
