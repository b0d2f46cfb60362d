"""Work on whole database files: auditing, checking, inspecting, and reclaiming old tombstones."""
