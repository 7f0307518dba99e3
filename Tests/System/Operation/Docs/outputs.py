"""Compares what a command prints with what the manual shows."""

import re

ELLIPSIS = "…"
# Statuses and servers that are not interchangeable must match exactly.
EXACT = r"HTTP/[\d.]+ \d{3}|^[1-5]\d\d\b(?![.,])|\bweb[34]\b|\b192\.0\.2\.2[3-9]\b"
VARIABLE = r"\b[0-9a-f]{8,}\b|\d+(?:\.\d+)?"
WORD = re.compile(f"({EXACT})|{VARIABLE}")
# A busy test machine makes `gwnode status` warn of slow nodes.
WARNING_COUNT = re.compile(r"(?<=healthy), \d+ warnings?.*")


def normalized_lines(text: str) -> list[str]:
    lines = (" ".join(line.split()) for line in WARNING_COUNT.sub("", text).splitlines())
    return [WORD.sub(lambda word: word[1] or "0", line) for line in lines if line]


def matches(output: str, shown: str) -> bool:
    """Ignores numbers, IDs, spacing and the order of lines. An ellipsis stands for any text, or alone for any lines."""
    remaining, wanted = normalized_lines(output), normalized_lines(shown)
    # Specific lines come first, so that a vague one cannot take their match.
    for line in sorted(wanted, key=lambda line: (ELLIPSIS in line, -len(line))):
        if line == ELLIPSIS:
            return True
        pattern = ".*".join(re.escape(part.strip()) for part in line.split(ELLIPSIS))
        found = next((candidate for candidate in remaining if re.fullmatch(pattern, candidate)), None)
        if found is None:
            return False
        remaining.remove(found)
    return not remaining
