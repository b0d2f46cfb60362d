"""Drive labels, and the check that each drive is mounted where the rings expect it."""
