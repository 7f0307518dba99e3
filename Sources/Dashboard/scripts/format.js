// Numbers, sizes and times as text.

const dash = "–";

function formatNumber(value) {
    if (isAbsent(value)) return dash;
    if (value >= 999_500) return Number((value / 1e6).toPrecision(3)) + "M";
    if (value >= 10_000) return Number((value / 1e3).toPrecision(3)) + "k";
    return String(Number(value.toFixed(value < 1 ? 2 : value < 10 ? 1 : 0)));
}

const formatPercent = value => (isAbsent(value) ? dash : formatNumber(value) + " %");

/** Returns null if `whole` is 0. The two counts may be taken a moment apart, so the result is capped at 100. */
const percentOf = (part, whole) => (whole > 0 ? Math.min(100, (part / whole) * 100) : null);

function formatMilliseconds(value) {
    if (isAbsent(value)) return dash;
    return value >= 1000 ? formatNumber(value / 1000) + " s" : formatNumber(value) + " ms";
}

function formatBytes(value) {
    if (isAbsent(value)) return dash;
    const units = ["B", "kB", "MB", "GB", "TB"];
    const power = Math.min(units.length - 1, Math.floor(Math.log10(Math.max(1, value)) / 3));
    return `${formatNumber(value / 1000 ** power)} ${units[power]}`;
}

const counted = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

function formatSeconds(seconds) {
    const units = [
        ["h", 3600],
        ["min", 60],
    ];
    const [unit, length] = units.find(([, length]) => seconds % length === 0) ?? ["s", 1];
    return `${seconds / length} ${unit}`;
}

const timeFormat = new Intl.DateTimeFormat([], { timeStyle: "medium", hourCycle: "h23" });
const dayFormat = new Intl.DateTimeFormat([], { month: "short", day: "numeric" });

/** Adds the day unless it is today. */
function formatTime(time) {
    const date = new Date(time);
    const isToday = date.toDateString() === new Date().toDateString();
    return (isToday ? "" : dayFormat.format(date) + " ") + timeFormat.format(date);
}

const formatDate = time => time?.slice(0, 10) ?? dash;

const sum = (items, value) => items.reduce((total, item) => total + (value(item) ?? 0), 0);
