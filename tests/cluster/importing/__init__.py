"""`objstore import` and the original times of objects, against a real cluster."""
