"""A hook for MkDocs: adds names with hyphens, such as X-Forwarded-For and --dry-run, to the search index as a whole.

The search splits words at hyphens, so the names are stored with non-breaking ones. docs/search.js does so for queries.
"""

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

NAME = re.compile(r"(?:--\w+|\w+-\w+)(?:-\w+)*")
# A whole name must outrank a heading with one of its words, whose boost is 1,000.
FIELDS = {"names": {"boost": 200_000}, "secondaryNames": {"boost": 100_000}}
# A name in a heading counts as this many mentions.
HEADING_WEIGHT = 10
# These pages mention nearly everything, but someone who searches should see the guide first.
SECONDARY_PAGES = ("reference/", "internals/", "benchmarks/", "start/coming-from/")


def search_term(name: str) -> str:
    """The invisible first character keeps a search for "gwnode" from preferring "gwnode-keys"."""
    return "\N{WORD JOINER}" + name.replace("-", "\N{NON-BREAKING HYPHEN}")


def on_post_build(config: Mapping[str, Any]) -> None:
    path = Path(config["site_dir"], "search/search_index.json")
    index = json.loads(path.read_text())
    index["config"]["fields"] |= FIELDS
    for section in index["docs"]:
        names = NAME.findall(section["title"]) * HEADING_WEIGHT + NAME.findall(section["text"])
        if names:
            field = "secondaryNames" if section["location"].startswith(SECONDARY_PAGES) else "names"
            section[field] = " ".join(map(search_term, names))
    path.write_text(json.dumps(index, separators=(",", ":")))
