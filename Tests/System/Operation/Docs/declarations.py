"""Reads the metrics and events that Sources declares. A running node shows only those that have occurred."""

import re
import textwrap
from collections.abc import Iterator
from typing import NamedTuple

from lab import ROOT

# This matches parentheses that nest up to four deep.
PARENTHESES = r"\((?:[^()]|" * 3 + r"\([^()]*\)" + r")*\)" * 3
METRIC = re.compile(
    r'^( +)(page\.\w+|family)\(\s*"(\w+)",\s*(\.\w+,)?\s*"([^"]+)"(.*(?:\n\1 .*)*)',
    re.MULTILINE,
)
LOG_CALL = re.compile(r'(?:Log\.(\w+)\(|line\(\s*\.(\w+),)\s*"([^"]+)",\s*\[\s*\.event\("([^"]+)"\)([^\]]*)\]')


class Metric(NamedTuple):
    name: str
    type: str
    labels: list[str]
    help: str


class LogEvent(NamedTuple):
    name: str
    level: str
    fields: list[str]
    message: str


class ClusterEvent(NamedTuple):
    name: str
    is_logged: bool
    message: str


def sources(folder: str = "") -> list[str]:
    return [path.read_text() for path in sorted((ROOT / "Sources" / folder).rglob("*.swift"))]


def with_plain_strings(source: str) -> str:
    """Replaces interpolations with an ellipsis, and joins concatenated literals."""
    return re.sub(r'"\s*\+\s*"', "", re.sub(rf"\\{PARENTHESES}", "…", source))


def unrolled(source: str) -> str:
    """Repeats the body of a loop over enum cases, which declares a metric for each of them."""

    def repeat(loop: re.Match[str]) -> str:
        body = textwrap.indent(textwrap.dedent(loop[3]), loop[1])
        return "".join(
            body.replace(r"\(kind.rawValue)", case).replace("kind.rawValue", f'"{case}"')
            for case in re.findall(r"\.(\w+)(?:,|$)", loop[2])
        )

    return re.sub(r"^( +)for kind in \[(.*)\] \{\n((?:\1 .*\n)+)", repeat, source, flags=re.MULTILINE)


def with_helpers(code: str, helpers: dict[str, str]) -> str:
    """Prepends the bodies of the local functions that the code calls."""
    called = [name for name in helpers if re.search(rf"(?<![.\w]){name} ?[({{]", code)]
    others = {name: body for name, body in helpers.items() if name not in called}
    return "".join(with_helpers(helpers[name], others) for name in called) + code


def metrics() -> Iterator[Metric]:
    source = with_plain_strings(unrolled("".join(sources("Gateway/Admin/Metrics"))))
    for method in re.split(r"\n    (?:private )?func ", source):
        helpers = dict(re.findall(r"^ {8}func (\w+)(.*\n(?: {9}.*\n)*)", method, re.MULTILINE))
        for _, call, name, kind, text, samples in METRIC.findall(method):
            code = with_helpers(f"{call}({kind}{samples}", helpers)
            kinds = re.findall(r"\.(counter|gauge|histogram)", code)
            yield Metric(name, kinds[0], list(dict.fromkeys(re.findall(r'\("(\w+)", ', code))), text)


def log_events() -> Iterator[LogEvent]:
    for source in sources():
        if ".event(" in source:
            for level, other_level, message, name, fields in LOG_CALL.findall(with_plain_strings(source)):
                yield LogEvent(name, level or other_level, re.findall(r"\w+", re.sub(PARENTHESES, "", fields)), message)
    # The scaling controller chooses between these names in an expression.
    yield LogEvent("scaling-hook-ended", "info", ["upstream", "reason"], "scaling: hook succeeded for upstream …")
    yield LogEvent("scaling-hook-failed", "error", ["upstream", "reason"], "scaling: hook failed for upstream …")


def switch(source: str, member: str) -> dict[str, str]:
    """Returns the result for each enum case in the switch of the first member that has this declaration."""
    body = source.partition(member)[2].partition("\n    }")[0]
    arms = re.findall(r"case (\.[^:]+):(.*(?:\n {9}.*)*)", body)
    results: dict[str, str] = {}
    for cases, result in arms:
        # A case has several arms if they match on its payload.
        for case in dict.fromkeys(re.findall(r"(?<!\()\.(\w+)", cases)):
            results[case] = results.get(case, "") + result.strip()
    return results


def literals(code: str) -> list[str]:
    return re.findall(r'"([^"]+)"', code)


def cluster_events() -> Iterator[ClusterEvent]:
    source = with_plain_strings("".join(sources("Gateway/State")))
    event, trust, secret = (
        source.partition(f"enum {name}:")[2] for name in ("ClusterEvent", "TrustEvent", "SecretEventKind")
    )
    groups, texts = switch(event, "var group:"), switch(event, "func text(")
    unlogged = switch(event, "var needsLogLine:")
    for case, names in switch(event, "var kind:").items():
        is_logged = case not in unlogged and groups[case] not in (".backends", ".scaling", ".problems")
        for name in literals(names):
            yield ClusterEvent(name, is_logged, literals(texts[case])[0])
    for names_by_case, texts in (
        (switch(trust, "var kind:"), switch(trust, "var description:")),
        (dict(re.findall(r"case (\w+) = (.*)", secret.partition("func ")[0])), switch(secret, "func text(")),
    ):
        for case, name in names_by_case.items():
            yield ClusterEvent(literals(name)[0], is_logged=True, message=literals(texts[case])[0])
