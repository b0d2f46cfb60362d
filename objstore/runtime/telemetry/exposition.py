"""Prometheus metrics: their definitions, their samples, and the text format that a scrape reads.

This is the only module that imports prometheus_client, which writes the text. Nothing is counted in the library's own
objects. The process that serves a scrape reports the values of all processes of its server
(runtime/shared_memory/rows.py) and the values that daemons have stored on disk.

The library takes tens of microseconds per line, so pause() is called every few lines to let other green threads run.
Sources: https://prometheus.io/docs/instrumenting/exposition_formats/ and, for names,
https://prometheus.io/docs/practices/naming/
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Literal

from prometheus_client.exposition import generate_latest
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector
from prometheus_client.samples import Sample

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
LINES_AT_ONCE = 16
Kind = Literal["counter", "gauge", "histogram"]


@dataclass(frozen=True, slots=True)
class MetricDefinition:
    """The definition of one metric.

    name: The name used in queries. A counter's name ends with _total. A histogram's omits _bucket, _sum and _count.
    text: The help text, in one sentence.
    labels: The label names. Each label must have a bounded number of values.
    """

    name: str
    kind: Kind
    text: str
    labels: tuple[str, ...] = ()


@dataclass(slots=True)
class MetricFamily:
    """A metric with its samples. add() and add_histogram() take the label values in the order of the definition."""

    definition: MetricDefinition
    samples: list[Sample] = field(default_factory=list)

    def add(self, value: float, *labels: str) -> None:
        self.samples.append(Sample(self.definition.name, self._named(labels), value))

    def add_histogram(self, bounds: Sequence[float], counts: Sequence[float], total: float, *labels: str) -> None:
        """Adds a histogram. `counts` is not cumulative, and its last item counts the observations above all bounds."""
        name, named, seen = self.definition.name, self._named(labels), 0.0
        for bound, count in zip((*map(str, bounds), "+Inf"), counts, strict=True):
            seen += count
            self.samples.append(Sample(f"{name}_bucket", {**named, "le": bound}, seen))
        self.samples.append(Sample(f"{name}_sum", named, total))
        self.samples.append(Sample(f"{name}_count", named, seen))

    def _named(self, labels: Sequence[str]) -> dict[str, str]:
        return dict(zip(self.definition.labels, labels, strict=True))


def text(families: Iterable[MetricFamily], pause: Callable[[], None] = lambda: None) -> bytes:
    """Returns the body of a scrape response, of type CONTENT_TYPE. Families without samples are omitted."""
    return generate_latest(_Collected(families, pause))


class _Collected(Collector):
    def __init__(self, families: Iterable[MetricFamily], pause: Callable[[], None]) -> None:
        self._families = families
        self._pause = pause

    def collect(self) -> Iterator[Metric]:
        for family in self._families:
            if family.samples:
                definition = family.definition
                # The library appends _total to a counter's name again.
                metric = Metric(definition.name.removesuffix("_total"), definition.text, definition.kind)
                metric.samples = _PausingSamples(family.samples, self._pause)
                yield metric
            self._pause()


class _PausingSamples(list[Sample]):
    """A list of samples that calls pause() regularly while it is iterated."""

    def __init__(self, samples: Iterable[Sample], pause: Callable[[], None]) -> None:
        super().__init__(samples)
        self._pause = pause

    def __iter__(self) -> Iterator[Sample]:
        for index, sample in enumerate(super().__iter__()):
            if index and index % LINES_AT_ONCE == 0:
                self._pause()
            yield sample
