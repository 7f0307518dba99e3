"""The factors of a case, and a choice of cases that covers every possible pair of their values."""

import itertools

SIZES = {
    "empty": [0],
    "tiny": [1, 100, 1023],
    "small": [1024, 4096, 16383, 16384, 16385],
    "medium": [32768, 36000, 65535, 65536, 98304, 131072],
    "large": [196608, 262144, 262145, 340000, 524288, 1 << 20],
    "huge": [(1 << 20) + 1, 2 << 20, (2 << 20) + 1, 3_000_000],
}
HTTP1_SOURCES = ("h1", "h1-tls", "unix")
HTTP2_SOURCES = ("h2", "h2-tls", "unix-h2")
FASTCGI_SOURCES = ("fastcgi", "unix-fastcgi")
BACKEND_SOURCES = (*HTTP1_SOURCES, *HTTP2_SOURCES, *FASTCGI_SOURCES)
HTTP2_CLIENTS = ("h2", "h2c")
# "remove" takes the route away for a moment, and "rename" gives its upstream another name.
RECONFIGURATIONS = ("apply", "remove", "rename")
CHANGES = (*RECONFIGURATIONS, "upgrade")
# The first value of each factor is the neutral one.
FACTORS = {
    "source": (*BACKEND_SOURCES, "files"),
    "cache": ("off", "cold", "warm", "stale", "shared"),
    "client": ("h1", "h1.0", "tls", *HTTP2_CLIENTS),
    "buffering": ("off", "on", "requests", "responses"),
    "compression": ("off", "gzip", "br", "zstd"),
    "auth": ("none", "key", "forward", "refused"),
    "mirror": ("off", "on"),
    "retry": ("none", "status", "dropped", "hedge"),
    "rewrite": ("none", "prefix", "parameter"),
    "request": ("GET", "HEAD", "range", "conditional", "PUT", "POST", "websocket", "grpc"),
    "upload": tuple(SIZES),
    "upframing": ("length", "chunked", "trailers"),
    "expect": ("no", "waits", "hurries"),
    "download": tuple(SIZES),
    "framing": ("length", "chunked", "trailers", "close"),
    "answer": ("plain", "hints", "early", "error-page"),
    "pace": ("fast", "slow"),
    "limit": ("none", "queue", "total", "idle", "try", "body"),
    "event": ("none", "client-abort", "backend-abort", *CHANGES),
    "moment": ("download", "waiting", "upload"),
}
REQUESTS_WITH_BODY = ("PUT", "POST", "grpc")
# These requests are possible only with some values of other factors.
NEEDS = {
    "websocket": {"source": (*HTTP1_SOURCES, *HTTP2_SOURCES), "client": ("h1", "tls", *HTTP2_CLIENTS)},
    "grpc": {
        "source": HTTP2_SOURCES,
        "client": HTTP2_CLIENTS,
        "upframing": ("length", "chunked"),
        "framing": ("trailers",),
    },
}
# Each of these ends a request before the later ones have an effect.
SHORT_CUTS = (
    ("auth", "refused"),
    ("limit", "body"),
    ("answer", "early"),
    ("limit", "total"),
    ("limit", "idle"),
    ("answer", "error-page"),
    ("event", "client-abort"),
)
POOL_SIZE = 8000


def neutralize(values, *names, only=None):
    for name in names:
        if only is None or values[name] in only:
            values[name] = FACTORS[name][0]


def fit_to_request(values):
    if values["request"] in REQUESTS_WITH_BODY:
        neutralize(values, "retry", only=["hedge"])
    elif values["request"] == "websocket":
        neutralize(values, "upframing", "expect", "framing")
    else:
        neutralize(values, "upload", "upframing", "expect")
        neutralize(values, "moment", "answer", "limit", only=["upload", "early", "body"])
    if values["request"] == "grpc":
        neutralize(values, "expect")
    if values["client"] == "h1.0":
        neutralize(values, "upframing", "expect")


def fit_to_source(values):
    if values["source"] == "files":
        neutralize(values, "cache", "buffering", "mirror", "retry", "rewrite", "framing", "answer", "moment", "limit")
        neutralize(values, "event", only=["backend-abort"])
    elif values["source"] in HTTP2_SOURCES:
        neutralize(values, "framing", only=["close"])
    elif values["source"] in FASTCGI_SOURCES:
        neutralize(values, "answer", only=["hints"])
        if values["framing"] != "length":
            values["framing"] = "chunked"


def fit_to_event(values):
    if values["event"] in CHANGES:
        # A request that is held until the change would block the queue.
        neutralize(values, "limit", only=["queue"])
    if values["event"] == "remove":
        neutralize(values, "cache", only=["shared"])
    if values["event"] == "none" or (values["moment"], values["upload"]) == ("upload", "empty"):
        neutralize(values, "moment")


def draw(chance, choices):
    """Returns a random case, in which the values that make no sense are neutral."""
    values = {name: chance.choice(options) for name, options in choices.items()}
    needs = NEEDS.get(values["request"], {})
    possible = {name: [value for value in choices[name] if value in needed] for name, needed in needs.items()}
    if all(possible.values()):
        values |= {name: chance.choice(options) for name, options in possible.items()}
    else:
        neutralize(values, "request")
    fit_to_request(values)
    fit_to_source(values)
    fit_to_event(values)
    return values


def pairs(values):
    """A value that cuts a request short hides the others, so its case covers only the pairs that have this value."""
    short_cut = next((item for item in SHORT_CUTS if item in values.items()), None)
    return {pair for pair in itertools.combinations(values.items(), 2) if not short_cut or short_cut in pair}


def cover(chance, choices):
    """Returns cases that together have every pair that occurs in a large random pool."""
    pool = [draw(chance, choices) for _ in range(POOL_SIZE)]
    missing, chosen = set(), []
    for values in pool:
        missing |= pairs(values)
    # The order of a set differs between processes, and a seed must repeat its cases.
    wanted = sorted(missing)
    chance.shuffle(wanted)
    for pair in wanted:
        if pair not in missing:
            continue
        (first, first_value), (second, second_value) = pair
        matches = [values for values in pool if values[first] == first_value and values[second] == second_value]
        chance.shuffle(matches)
        candidates = itertools.islice((values for values in matches if pair in pairs(values)), 3)
        chosen.append(max(candidates, key=lambda values: len(pairs(values) & missing)))
        missing -= pairs(chosen[-1])
    return chosen
