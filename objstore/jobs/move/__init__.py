"""The container-mover, which moves buckets to other storage policies."""
