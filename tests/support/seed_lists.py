"""The syntax of the option --seeds."""


def parse_seeds(text: str) -> list[int]:
    """Parses a list of seeds and ranges, such as 3,7..9."""
    ranges = (each.partition("..") for each in text.split(","))
    return [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]
