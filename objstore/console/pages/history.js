// Charts of recent requests: rate, latency, errors and throughput.

import { administrationView, keepFresh } from "./administration.js";
import { drawing, element, icon } from "./dom.js";
import { numberText, sizeText, timeText } from "./text.js";

/**
 * One span in the response to GET /api/v1/requests or /traffic. `minutes` is the number of minutes that have data.
 *
 * @typedef {{began_s: number, minutes: number, requests: number, refused: number, failed: number, received_bytes: number,
 *     sent_bytes: number, median_s: number | null, slow_s: number | null}} Span
 * @typedef {{name: string, hue: string, value: (span: Span) => number | null}} Series
 * @typedef {{title: string, text: (value: number) => string, series: Series[]}} Chart
 */

const REFRESH_MS = 30000;
/** The ranges, each with its request and the number of spans that it shows. */
const RANGES = [
    { text: "15 minutes", path: "traffic", spans: 15, seconds: 900 },
    { text: "1 hour", path: "traffic", spans: 60, seconds: 3600 },
    { text: "6 hours", path: "requests", spans: 72, seconds: 6 * 3600 },
    { text: "24 hours", path: "requests", spans: 288, seconds: Infinity },
];
const LABELS = 5;
const HEADROOM = 1.1;
const HEIGHT = 100;
const SPANS_PER_HOUR = 12;
const count = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/** @param {number} bytes */
export const sizeRate = (bytes) => `${sizeText(Math.round(bytes))}/s`;
/** @param {number} perMinute */
const countRate = (perMinute) => `${count.format(perMinute)}/min`;
/** @param {number} seconds */
const duration = (seconds) => (seconds < 1 ? `${count.format(seconds * 1000)} ms` : `${count.format(seconds)} s`);

export const CHARTS = /** @type {Record<string, Chart>} */ ({
    requests: { title: "Requests", text: countRate, series: [{ name: "All", hue: "hue-0", value: (span) => span.requests / span.minutes }] },
    latency: {
        title: "Latency",
        text: duration,
        series: [
            { name: "p50", hue: "hue-0", value: (span) => span.median_s },
            { name: "p99", hue: "hue-1", value: (span) => span.slow_s },
        ],
    },
    errors: {
        title: "Errors",
        text: countRate,
        series: [
            { name: "Refused (4xx)", hue: "hue-4", value: (span) => span.refused / span.minutes },
            { name: "Failed (5xx)", hue: "hue-5", value: (span) => span.failed / span.minutes },
        ],
    },
    throughput: {
        title: "Throughput",
        text: sizeRate,
        series: [
            { name: "Received", hue: "hue-2", value: (span) => span.received_bytes / span.minutes / 60 },
            { name: "Sent", hue: "hue-3", value: (span) => span.sent_bytes / span.minutes / 60 },
        ],
    },
});

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function historyView(administration) {
    const content = element("div", { class: "sheet" }, element("p", { class: "faint" }, "Loading …"));
    const buttons = RANGES.map((range) => element("button", { type: "button", click: () => ((chosen = range), refresh()) }, range.text));
    /** @type {(typeof RANGES)[number] | undefined} */
    let chosen;

    const refresh = keepFresh(content, REFRESH_MS, async () => {
        /** @type {{spans: Span[], notes: string[]}} */
        const day = await administration.ask("GET", "requests");
        // Until the user chooses, the range is the shortest one that holds all data.
        const age = (day.spans.at(-1)?.began_s ?? 0) - (fitted(day.spans).at(0)?.began_s ?? Infinity);
        const wanted = chosen;
        const range = wanted ?? RANGES.find(({ seconds }) => age < seconds) ?? RANGES[0];
        const { spans, notes } = range.path === "requests" ? day : /** @type {typeof day} */ (await administration.ask("GET", range.path));
        if (wanted === chosen) {
            const shown = fitted(spans.slice(-range.spans));
            const isOpen = content.querySelector("details")?.open ?? false;
            buttons.forEach((button, index) => button.setAttribute("aria-pressed", String(RANGES[index] === range)));
            const texts = notes.map((note) => element("p", { class: "wrong" }, note));
            content.replaceChildren(...texts, ...(shown.length > 0 ? sheet(shown, day.spans, isOpen) : [nothing()]));
        }
    });
    const view = administrationView("Requests", content);
    view.node.firstElementChild?.append(element("div", { class: "choice", role: "group", "aria-label": "Range" }, ...buttons));
    return view;
}

/** Returns the spans from the first to the last that have data. @param {Span[]} spans */
export function fitted(spans) {
    const hasData = (/** @type {Span} */ span) => span.minutes > 0;
    return spans.slice(Math.max(0, spans.findIndex(hasData)), spans.findLastIndex(hasData) + 1);
}

function nothing() {
    return element("div", { class: "nothing" }, icon("object"), element("p", {}, "No data in this range. Statistics appear after the first minute."));
}

/**
 * @param {Span[]} spans the spans of the charts
 * @param {Span[]} day
 * @param {boolean} isOpen whether the table is expanded
 */
function sheet(spans, day, isOpen) {
    const summary = element("summary", {}, "Hourly totals");
    return [
        element("div", { class: "charts" }, ...Object.values(CHARTS).map((chart) => chartOf(chart, spans))),
        element("details", { open: isOpen }, summary, element("div", { class: "scrolled" }, hours(day))),
    ];
}

/**
 * Creates a line chart. The legend shows the values under the pointer, and the table below is the accessible
 * alternative.
 *
 * @param {Chart} chart
 * @param {Span[]} spans
 */
export function chartOf({ title, text, series }, spans) {
    const rows = series.map((each) => ({ ...each, values: spans.map((span) => (span.minutes > 0 ? each.value(span) : null)) }));
    const most = HEADROOM * Math.max(...rows.flatMap(({ values }) => values.map((value) => value ?? 0)));
    const width = Math.max(1, spans.length - 1);
    const lines = rows.flatMap(({ hue, values }) => {
        // A single span is drawn as a level line across the chart.
        const runs = runsOf(values.length === 1 ? [...values, ...values] : values, most || 1);
        const area = runs.map((run) => `M${run[0][0]} ${HEIGHT}L${run.join("L")}V${HEIGHT}z`).join("");
        return [drawing("path", { class: `area ${hue}`, d: area }), drawing("path", { class: hue, d: runs.map((run) => `M${run.join("L")}h0`).join("") })];
    });
    const marker = drawing("path", { class: "marker" });
    const picture = drawing("svg", { viewBox: `0 0 ${width} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, ...lines, marker);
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
    const labels = Math.min(LABELS, spans.length);
    const ends = Array.from({ length: labels }, (_, at) => element("span", {}, timeText(spans[Math.round((at * (spans.length - 1)) / Math.max(1, labels - 1))].began_s)));
    showValues(last);
    return element("section", { class: "chart" }, element("div", { class: "line" }, element("h2", {}, title), when), element("div", { class: "legend" }, ...legend.map(({ node }) => node)), plot, element("div", { class: "hours", "aria-hidden": "true" }, ...ends));
}

/**
 * Returns the points of each run of consecutive values. A missing value ends a run.
 *
 * @param {(number | null)[]} values
 * @param {number} most
 */
function runsOf(values, most) {
    /** @type {[number, string][][]} */
    const runs = [];
    values.forEach((value, index) => {
        if (value !== null) {
            if ((values[index - 1] ?? null) === null) {
                runs.push([]);
            }
            runs[runs.length - 1].push([index, (HEIGHT * (1 - value / most)).toFixed(2)]);
        }
    });
    return runs;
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
