// Keeps the traffic samples. Tables show the mean of the last ten, because rare requests come and go in single ones.

const meanSamples = 10;
const maxHistoryPoints = 300;
const maxHourPoints = 360;

/** Returns the last of `entries` with the mean of all rates and latencies. Rates are divided by `count`, because a
    sample leaves out what had no traffic. */
function meanOf(entries, count = entries.length) {
    const mean = { ...entries.at(-1) };
    for (const name of Object.keys(Object.assign({}, ...entries))) {
        const values = entries.map(entry => entry[name]).filter(value => !isAbsent(value));
        if (name === "rates") mean.rates = meanOf(values, count);
        else if (/perSecond$/i.test(name)) mean[name] = sum(values, Number) / count;
        else if (name.endsWith("Milliseconds") && values.length) mean[name] = sum(values, Number) / values.length;
    }
    return mean;
}

/** Returns a map from `key` to the mean of the entries in the samples' list called `name`. */
function meanOfList(samples, name, key = entry => entry.name) {
    const groups = new Map();
    for (const entry of samples.flatMap(sample => sample[name] ?? [])) {
        if (!groups.has(key(entry))) groups.set(key(entry), []);
        groups.get(key(entry)).push(entry);
    }
    return new Map([...groups].map(([key, entries]) => [key, meanOf(entries, samples.length)]));
}

const backendKey = (upstream, address) => `${upstream} ${address}`;

function addSample(sample) {
    const samples = (state.samples = [...state.samples.slice(1 - meanSamples), sample]);
    state.live = {
        latest: sample,
        routes: meanOfList(samples, "routes"),
        upstreams: meanOfList(samples, "upstreams"),
        consumers: meanOfList(samples, "consumers"),
        backends: meanOfList(samples, "backends", entry => backendKey(entry.upstream, entry.address)),
        reasons: meanOfList(samples, "reasons", entry => entry.reason),
        statuses: meanOfList(samples, "statuses", entry => entry.status),
        cache: sample.cache && meanOf(samples.map(sample => sample.cache).filter(Boolean)),
    };
    if (state.history.at(-1)?.at === sample.at) return;
    state.history = [...state.history.slice(1 - maxHistoryPoints), { at: sample.at, rates: sample.total }];
    const newer = state.history.filter(point => point.at > (state.hour.at(-1)?.at ?? ""));
    if (newer.length >= meanSamples)
        state.hour = [...state.hour.slice(1 - maxHourPoints), meanOf(newer.slice(-meanSamples))];
}

/** Keeps the points from before `received`, because a node that has restarted no longer has them. */
const mergePoints = (known, received, limit) =>
    [...known.filter(point => !received.length || point.at < received[0].at), ...received].slice(-limit);

const busiestFirst = (entries, rate) => [...entries.values()].sort((a, b) => rate(b) - rate(a));

/** Returns the reason why most requests to a route or upstream fail, if they do. */
const failureOf = (kind, name) =>
    state.live?.latest.failing?.find(entry => entry.kind === kind && entry.name === name)?.reason;

/** The columns of a table whose items have request rates. */
const trafficColumns = rates => [
    numberColumn("Requests/s", item => rates(item)?.requestsPerSecond),
    numberColumn("4xx/s", item => rates(item)?.clientErrorsPerSecond, formatNumber, "warn"),
    numberColumn("5xx/s", item => rates(item)?.errorsPerSecond, formatNumber, "bad"),
];
