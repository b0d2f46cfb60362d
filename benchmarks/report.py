"""Output for benchmarks that measure the same figures for several cases."""

import json
from collections.abc import Mapping


def show(results: Mapping[str, Mapping[str, float]], *, as_json: bool, decimals: int) -> None:
    """Prints results of the form {case: {figure: value}}, as one line per case or as one JSON object."""
    if as_json:
        print(json.dumps(results))
        return
    width = max(map(len, results))
    for name, figures in results.items():
        print(f"{name:{width}} ", "  ".join(f"{figure} {value:.{decimals}f}" for figure, value in figures.items()))
