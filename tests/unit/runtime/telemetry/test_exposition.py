"""runtime/telemetry/exposition.py, read back by the parser of the official library."""

from prometheus_client.parser import text_string_to_metric_families

from objstore.runtime.telemetry.exposition import LINES_AT_ONCE, MetricDefinition, MetricFamily, text

COUNTER = MetricDefinition("objstore_x_total", "counter", "So many.", ("a", "b"))
GAUGE = MetricDefinition("objstore_y_bytes", "gauge", 'A \\ and a "quote".')
HISTOGRAM = MetricDefinition("objstore_z_seconds", "histogram", "How long.", ("a",))


def parsed(*families, **options):
    found = text_string_to_metric_families(text(families, **options).decode())
    return {family.name: family for family in found}


def test_each_kind_as_prometheus_reads_it():
    counter, gauge, histogram = MetricFamily(COUNTER), MetricFamily(GAUGE), MetricFamily(HISTOGRAM)
    counter.add(5, 'x"\n', "y")
    gauge.add(1.5)
    histogram.add_histogram((0.5, 2.0), (3, 0, 1), 7.25, "v")
    found = parsed(counter, gauge, histogram)
    (sample,) = found["objstore_x"].samples
    assert (sample.name, sample.labels, sample.value) == ("objstore_x_total", {"a": 'x"\n', "b": "y"}, 5.0)
    assert (found["objstore_y_bytes"].type, found["objstore_y_bytes"].documentation) == ("gauge", GAUGE.text)
    assert [(each.name, each.labels, each.value) for each in found["objstore_z_seconds"].samples] == [
        ("objstore_z_seconds_bucket", {"a": "v", "le": "0.5"}, 3.0),
        ("objstore_z_seconds_bucket", {"a": "v", "le": "2.0"}, 3.0),
        ("objstore_z_seconds_bucket", {"a": "v", "le": "+Inf"}, 4.0),
        ("objstore_z_seconds_sum", {"a": "v"}, 7.25),
        ("objstore_z_seconds_count", {"a": "v"}, 4.0),
    ]


def test_a_metric_without_numbers_is_left_out():
    assert text([MetricFamily(GAUGE)]) == b""


def test_others_may_run_every_few_lines():
    counter, pauses = MetricFamily(COUNTER), []
    for number in range(10 * LINES_AT_ONCE):
        counter.add(number, str(number), "")
    assert len(parsed(counter, pause=lambda: pauses.append(1))["objstore_x"].samples) == 10 * LINES_AT_ONCE
    assert len(pauses) == 10
