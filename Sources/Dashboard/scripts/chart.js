// The charts of the cluster's traffic. They share one time range and one cursor.

const chartRanges = {
    "5 min": { points: () => state.history, stepSeconds: 1, minSeconds: 60, maxSeconds: 300 },
    "1 hour": { points: () => state.hour, stepSeconds: 10, minSeconds: 3600, maxSeconds: 3600 },
};

function shareOfResponses(rates, count) {
    const responses = rates.responsesPerSecond ?? Math.max(rates.requestsPerSecond, rates.errorsPerSecond);
    return percentOf(count ?? 0, responses) ?? 0;
}

const charts = [
    {
        title: "Requests per second",
        format: formatNumber,
        minScale: 8,
        series: [
            { name: "all", tone: "good", isFilled: true, value: rates => rates.requestsPerSecond },
            { name: "retries", tone: "blue", value: rates => rates.retriesPerSecond },
        ],
    },
    {
        title: "Errors",
        format: formatPercent,
        minScale: 1,
        maxScale: 100,
        series: [
            {
                name: "5xx",
                tone: "bad",
                isFilled: true,
                value: rates => shareOfResponses(rates, rates.errorsPerSecond),
            },
            { name: "4xx", tone: "warn", value: rates => shareOfResponses(rates, rates.clientErrorsPerSecond) },
        ],
    },
    {
        title: "Latency",
        format: formatMilliseconds,
        minScale: 1,
        series: [
            { name: "p99", tone: "violet", value: rates => rates.p99Milliseconds },
            { name: "p90", tone: "blue", value: rates => rates.p90Milliseconds },
            { name: "p50", tone: "good", value: rates => rates.p50Milliseconds },
        ],
    },
];

function trafficCharts() {
    const range = chartRanges[state.chartRange] ?? chartRanges["5 min"];
    const latest = state.history.at(-1);
    if (!latest) return null;
    const age = time => (Date.parse(latest.at) - Date.parse(time)) / 1000;
    const known = range.points().filter(point => age(point.at) <= range.maxSeconds);
    const seconds = Math.max(range.minSeconds, known.length ? age(known[0].at) : 0);
    const x = time => 100 - (age(time) / seconds) * 100;
    const points = known.map(point => ({ ...point, x: x(point.at) }));
    const distance = point => Math.abs(point.x - state.chartCursor * 100);
    const selected = state.chartCursor !== null && points.toSorted((a, b) => distance(a) - distance(b))[0];
    const elections = state.events.filter(event => event.kind === "leader-elected").map(event => x(event.at));
    const frame = {
        points,
        latest,
        selected,
        seconds,
        maxGap: ((3.5 * range.stepSeconds) / seconds) * 100,
        elections: elections.filter(x => x >= (points[0]?.x ?? 100) && x <= 100),
    };
    return h(
        "section.card.charts",
        { "aria-label": "Traffic" },
        charts.map(definition => chart(definition, frame)),
    );
}

function chartRangeChoice() {
    const names = Object.fromEntries(Object.keys(chartRanges).map(name => [name, name]));
    return choice("Time range", names, state.chartRange ?? "5 min", chartRange => update(state, { chartRange }));
}

function roundUp(value) {
    const power = 10 ** Math.floor(Math.log10(value));
    return power * [1, 2, 3, 4, 6, 8, 10].find(step => step * power >= value);
}

function chart({ title, format, minScale, maxScale = Infinity, series }, frame) {
    const { points, latest, selected, seconds, elections } = frame;
    const highest = Math.max(minScale, ...series.flatMap(({ value }) => points.map(point => value(point.rates) ?? 0)));
    const scale = Math.min(maxScale, roundUp(highest));
    const vertical = (className, x) => h("line", { class: className, x1: x, x2: x, y1: 0, y2: 100 });
    return h(
        "figure",
        h(
            "figcaption",
            h("h2", title),
            h(
                "p",
                series.map(({ name, tone, value }) =>
                    h(
                        "span.reading",
                        h("b", format(value((selected || latest).rates))),
                        " ",
                        h("span.key", { class: tone }, name),
                    ),
                ),
            ),
        ),
        h(
            "div.plot",
            h(
                "svg",
                {
                    viewBox: "0 0 100 100",
                    preserveAspectRatio: "none",
                    role: "img",
                    tabindex: 0,
                    "aria-label": `${title}; the arrow keys select a time`,
                    ...cursorHandlers,
                },
                [0, 50, 100].map(y => h("line.grid", { x1: 0, x2: 100, y1: y, y2: y })),
                elections.map(x => vertical("election", x)),
                series.toReversed().map(one => seriesPaths(one, scale, frame)),
                selected && vertical("cursor", selected.x),
            ),
            h(
                "div.y-axis",
                [scale, scale / 2, 0].map(value => h("span", value ? format(value) : "0")),
            ),
        ),
        h(
            "div.x-axis",
            h("span", seconds < 120 ? `${Math.round(seconds)} s ago` : `${Math.round(seconds / 60)} min ago`),
            h("span", selected ? formatTime(selected.at) : state.isConnected ? "now" : formatTime(latest.at)),
        ),
    );
}

/** The line has a gap wherever a value or a sample is missing. */
function seriesPaths({ tone, isFilled, value }, scale, { points, maxGap }) {
    const runs = [];
    let previous = null;
    for (const { x, rates } of points) {
        if (isAbsent(value(rates))) {
            previous = null;
            continue;
        }
        if (previous === null || x - previous > maxGap) runs.push([]);
        runs.at(-1).push([x.toFixed(2), (100 - (value(rates) / scale) * 100).toFixed(1)]);
        previous = x;
    }
    const path = outline => runs.map(outline).join("");
    return [
        isFilled && h("path.area", { class: tone, d: path(run => `M${run[0][0]},100L${run.join("L")}V100Z`) }),
        h("path.line", { class: tone, d: path(run => `M${run.join("L")}h0`) }),
    ];
}

const moveCursor = position => update(state, { chartCursor: Math.min(1, Math.max(0, position)) });
const hideCursor = () => update(state, { chartCursor: null });

const cursorHandlers = {
    onpointermove(event) {
        const box = event.currentTarget.getBoundingClientRect();
        moveCursor((event.clientX - box.left) / box.width);
    },
    onkeydown(event) {
        const step = { ArrowLeft: -1 / 60, ArrowRight: 1 / 60 }[event.key];
        if (step) moveCursor((state.chartCursor ?? 1) + step);
    },
    onpointerleave: hideCursor,
    onblur: hideCursor,
};
