"""Generates spellings of requests for a protected path, host or method."""

from random import Random

from clients import Request

SEPARATORS = ("//", "%2F", "%2f", "%5C", "\\", "/%2F", "%2F/", "%252F", "/./", "/%2e/", "/;/", "/;x/", ";x/", ";x%2F")
ENCODED_DOTS = ("/.%2F", "%2F.%2F", "%2F%2e%2F", "/.%5C", "/.%2F;x/")
DETOURS = ("/x/../", "/x/%2e%2e/", "/x/..;/", "/x%2F..%2F", "/x//../", "/x;/../", "/x/.%2e%3B/", "/x%5C..%5C", "/../")
SEGMENT_ENDS = (";", ";x=1", "%3Bx", ";x%2Fy", ".", "%20", "%09", "%0A", "%00", "%23", "%3F", "#", "%2F.")
HOST_FORMS = (
    "{}.",
    "{}..",
    "{}:80",
    "{}:",
    "{}.:80",
    "x,{}",
    "{},x",
    "x%2C{}",
    "x:80,{}",
    "1.2.3.4,{}",
    "x@{}",
    "{};x",
)


def respell(text: str, random: Random, *, encodes: bool = True) -> str:
    """Changes the case of some letters, and percent-encodes some."""
    letters = [letter.swapcase() if random.random() < 0.3 else letter for letter in text]
    text = "".join(letters) if random.random() < 0.4 else text
    return "".join(f"%{ord(letter):02x}" if encodes and random.random() < 0.04 else letter for letter in text)


def path(random: Random) -> Request:
    prefix = random.choice(("", "", "/app"))
    for segment in ("admin", "users")[: random.choice((1, 2, 2))]:
        separator = random.choice(random.choice((("/",), ("/",), SEPARATORS, SEPARATORS, DETOURS, ENCODED_DOTS)))
        prefix += separator + respell(segment, random) + (random.choice(SEGMENT_ENDS) if random.random() < 0.2 else "")
    return Request(path=prefix if prefix.startswith("/") else f"/{prefix}")


def host(random: Random) -> Request:
    return Request(host=random.choice(HOST_FORMS).format(respell("admin.test", random)))


def method(random: Random) -> Request:
    name = random.choice(("DELETE", "PURGE"))
    return Request(method=random.choice((name.lower(), name.title(), respell(name, random, encodes=False))))


def spellings(seed: int, count: int) -> list[Request]:
    """No request is there twice."""
    random = Random(seed)
    found: dict[Request, None] = {}
    while len(found) < count:
        found[random.choices((path, host, method), (8, 1, 1))[0](random)] = None
    return list(found)
