// Charts of the last 24 hours of requests: rate, latency, errors and throughput.

import { administrationView } from "./administration.js";
import { drawing, element, icon } from "./dom.js";
import { numberText, sizeText, timeText } from "./text.js";

/**
 * One five-minute span in the response to GET /api/v1/requests. `minutes` is the number of minutes that have data.
 *
 * @typedef {{began_s: number, minutes: number, requests: number, refused: number, failed: number, received_bytes: number,
 *     sent_bytes: number, median_s: number | null, slow_s: number | null}} Span
 * @typedef {{name: string, hue: string, value: (span: Span) => number | null}} Series
 */

const REFRESH_MS = 60000;
const HEIGHT = 100;
const SPANS_PER_HOUR = 12;
const count = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/** @param {number} bytes */
const sizeRate = (bytes) => `${sizeText(Math.round(bytes))}/s`;
/** @param {number} perMinute */
const countRate = (perMinute) => `${count.format(perMinute)}/min`;
/** @param {number} seconds */
const duration = (seconds) => (seconds < 1 ? `${count.format(seconds * 1000)} ms` : `${count.format(seconds)} s`);

const CHARTS = /** @type {{title: string, text: (value: number) => string, series: Series[]}[]} */ ([
    { title: "Requests", text: countRate, series: [{ name: "All", hue: "hue-0", value: (span) => span.requests / span.minutes }] },
    {
        title: "Latency",
        text: duration,
        series: [
            { name: "p50", hue: "hue-0", value: (span) => span.median_s },
            { name: "p99", hue: "hue-1", value: (span) => span.slow_s },
        ],
    },
    {
        title: "Errors",
        text: countRate,
        series: [
            { name: "Refused (4xx)", hue: "hue-4", value: (span) => span.refused / span.minutes },
            { name: "Failed (5xx)", hue: "hue-5", value: (span) => span.failed / span.minutes },
        ],
    },
    {
        title: "Throughput",
        text: sizeRate,
        series: [
            { name: "Received", hue: "hue-2", value: (span) => span.received_bytes / span.minutes / 60 },
            { name: "Sent", hue: "hue-3", value: (span) => span.sent_bytes / span.minutes / 60 },
        ],
    },
]);

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function historyView(administration) {
    const content = element("div", { class: "sheet" }, element("p", { class: "faint" }, "Loading …"));

    async function refresh() {
        try {
            /** @type {{spans: Span[], notes: string[]}} */
            const { spans, notes } = await administration.ask("GET", "requests");
            const isOpen = content.querySelector("details")?.open ?? false;
            const texts = notes.map((note) => element("p", { class: "wrong" }, note));
            content.replaceChildren(...texts, ...(spans.some((span) => span.minutes > 0) ? sheet(spans, isOpen) : [nothing()]));
        } catch (error) {
            content.replaceChildren(element("p", { class: "wrong", role: "alert" }, error instanceof Error ? error.message : String(error)));
        }
        window.setTimeout(() => content.isConnected && refresh(), REFRESH_MS);
    }

    void refresh();
    return administrationView(administration, "Requests", content);
}

function nothing() {
    return element("div", { class: "nothing" }, icon("object"), element("p", {}, "No data yet. Statistics appear after the first minute."));
}

/**
 * @param {Span[]} spans
 * @param {boolean} isOpen whether the table is expanded
 */
function sheet(spans, isOpen) {
    const summary = element("summary", {}, "Hourly totals");
    return [
        element("div", { class: "charts" }, ...CHARTS.map((chart) => chartOf(chart, spans))),
        element("details", { open: isOpen }, summary, element("div", { class: "scrolled" }, hours(spans))),
    ];
}

/**
 * Creates a line chart of one day. The legend shows the values under the pointer, and the table below is the accessible
 * alternative.
 *
 * @param {{title: string, text: (value: number) => string, series: Series[]}} chart
 * @param {Span[]} spans
 */
function chartOf({ title, text, series }, spans) {
    const rows = series.map((each) => ({ ...each, values: spans.map((span) => (span.minutes > 0 ? each.value(span) : null)) }));
    const most = Math.max(...rows.flatMap(({ values }) => values.map((value) => value ?? 0)));
    const lines = rows.map(({ hue, values }) => drawing("path", { class: hue, d: pathOf(values, most || 1) }));
    const marker = drawing("path", { class: "marker" });
    const picture = drawing("svg", { viewBox: `0 0 ${spans.length - 1} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, ...lines, marker);
    const when = element("span", { class: "faint" });
    const legend = rows.map(({ name, hue }) => ({ hue, name, node: element("span", {}) }));
    const last = spans.map((span) => span.minutes > 0).lastIndexOf(true);

    /** @param {number} index */
    function showValues(index) {
        when.textContent = timeText(spans[index].began_s);
        legend.forEach(({ name, hue, node }, row) => {
            const value = rows[row].values[index];
            node.replaceChildren(element("span", { class: `swatch ${hue}` }), `${name} ${value === null ? "–" : text(value)}`);
        });
    }

    /** @param {PointerEvent} event */
    function point(event) {
        const { left, width } = plot.getBoundingClientRect();
        const index = Math.min(spans.length - 1, Math.max(0, Math.round(((event.clientX - left) / width) * (spans.length - 1))));
        marker.setAttribute("d", `M${index} 0V${HEIGHT}`);
        showValues(index);
    }

    function leave() {
        marker.removeAttribute("d");
        showValues(last);
    }

    const plot = element("div", { class: "plot", pointermove: point, pointerleave: leave }, element("span", { class: "most" }, text(most)), picture);
    const ends = [0, 0.25, 0.5, 0.75, 1].map((part) => element("span", {}, timeText(spans[Math.round(part * (spans.length - 1))].began_s)));
    showValues(last);
    return element("section", { class: "chart" }, element("div", { class: "line" }, element("h2", {}, title), when), element("div", { class: "legend" }, ...legend.map(({ node }) => node)), plot, element("div", { class: "hours", "aria-hidden": "true" }, ...ends));
}

/**
 * Returns an SVG path with gaps where values are missing. An isolated value becomes a dot.
 *
 * @param {(number | null)[]} values
 * @param {number} most
 */
function pathOf(values, most) {
    return values
        .map((value, index) => {
            if (value === null) {
                return "";
            }
            const place = `${index} ${(HEIGHT * (1 - value / most)).toFixed(2)}`;
            return (values[index - 1] ?? null) === null ? `M${place}h0` : `L${place}`;
        })
        .join("");
}

/** @param {Span[]} spans */
function hours(spans) {
    const head = ["From", "Requests", "Refused", "Failed", "p99", "Received", "Sent"].map((text) => element("th", { scope: "col" }, text));
    const rows = [];
    for (let start = spans.length - SPANS_PER_HOUR; start >= 0; start -= SPANS_PER_HOUR) {
        const hour = spans.slice(start, start + SPANS_PER_HOUR);
        if (hour.some((span) => span.minutes > 0)) {
            rows.push(hourRow(hour));
        }
    }
    return element("table", {}, element("thead", {}, element("tr", {}, ...head)), element("tbody", {}, ...rows));
}

/** @param {Span[]} hour */
function hourRow(hour) {
    const sum = (/** @type {(span: Span) => number} */ value) => hour.reduce((total, span) => total + value(span), 0);
    const slow = Math.max(...hour.map((span) => span.slow_s ?? 0));
    const cells = [
        numberText(sum((span) => span.requests)),
        numberText(sum((span) => span.refused)),
        numberText(sum((span) => span.failed)),
        slow ? duration(slow) : "–",
        sizeText(sum((span) => span.received_bytes)),
        sizeText(sum((span) => span.sent_bytes)),
    ];
    return element("tr", {}, element("th", { scope: "row" }, timeText(hour[0].began_s)), ...cells.map((text) => element("td", {}, text)));
}
