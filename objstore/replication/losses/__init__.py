"""The damage markers of objects among the members of a partition: how they are reported, carried and ended."""
