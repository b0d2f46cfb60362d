"""etc/prometheus and etc/grafana use only metrics and labels that exist, and name relevant pages of the manual."""

import json
import re
from pathlib import Path

import pytest

from objstore.proxy.middleware.monitoring.metrics import DEFINITIONS

ROOT = Path(__file__).parents[2]
RULES = (ROOT / "etc" / "prometheus" / "objstore.rules.yml").read_text()
DASHBOARD = json.loads((ROOT / "etc" / "grafana" / "objstore.json").read_text())
PANELS = [panel for panel in DASHBOARD["panels"] if panel["type"] != "row"]
OF_ALL = {"instance", "job"}
"""What Prometheus adds to each."""
LABELS = {
    definition.name: {*definition.labels, *OF_ALL} for definition in DEFINITIONS if definition.kind != "histogram"
}
LABELS |= {
    f"{definition.name}{suffix}": {*definition.labels, *OF_ALL, *({"le"} if suffix == "_bucket" else ())}
    for definition in DEFINITIONS
    if definition.kind == "histogram"
    for suffix in ("_bucket", "_sum", "_count")
}


def check(expression):
    used = re.findall(r"(?<![\w:])(objstore_\w+)(?:\{([^}]*)\})?", expression)
    assert used or "up{" in expression or ":" in expression, expression
    known = set()
    for name, selectors in used:
        assert name in LABELS, f"there is no metric {name}: {expression}"
        assert set(re.findall(r'(\w+)\s*[=!]~?=?\s*"', selectors)) <= LABELS[name], expression
        known |= LABELS[name]
    for labels in re.findall(r"\bby \(([^)]*)\)", expression):
        assert set(re.findall(r"\w+", labels)) <= known | {"host"}, expression


@pytest.mark.parametrize("panel", PANELS, ids=lambda panel: panel["title"])
def test_a_panel_asks_for_metrics_that_there_are(panel):
    for target in panel["targets"]:
        check(target["expr"])
        shown = set(re.findall(r"{{\s*(\w+)\s*}}", target["legendFormat"]))
        grouped = re.search(r"\bby \(([^)]*)\)", target["expr"])
        assert grouped is None or shown <= set(re.findall(r"\w+", grouped[1])), target


def test_the_panels_lie_side_by_side():
    cells = [
        (x, y)
        for panel in DASHBOARD["panels"]
        for position in [panel["gridPos"]]
        for x in range(position["x"], position["x"] + position["w"])
        for y in range(position["y"], position["y"] + position["h"])
    ]
    assert len(set(cells)) == len(cells) and max(x for x, _ in cells) < 24


def test_the_rules_ask_for_metrics_that_there_are():
    expressions = re.findall(r"^ +expr: (?:>-\n)?((?:.+\n)+?)(?= +\w+:|\n)", RULES, re.MULTILINE)
    assert len(expressions) == RULES.count("expr:")
    recorded = re.findall(r"- record: (\S+)", RULES)
    for expression in expressions:
        check(expression)
        assert set(re.findall(r"\w+:\w+:\w+", expression)) <= set(recorded)


def test_every_alert_names_a_page_that_helps():
    alerts = RULES.split("- alert: ")[1:]
    assert alerts
    for alert in alerts:
        (page,) = re.findall(r"page: (\S+)", alert)
        assert page.startswith("doc/operations/") and (ROOT / page).is_file()
        assert re.search(r"severity: (warning|critical)\b", alert) and "summary: " in alert and "description: " in alert
