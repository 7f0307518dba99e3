"""A hook for MkDocs: a pattern that ends a section of `nav` stands for the pages that the section does not list."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any


def on_config(config: Mapping[str, Any]) -> None:
    docs = Path(config["docs_dir"])
    for section in config["nav"]:
        (entries,) = section.values()
        if isinstance(entries, list) and "*" in entries[-1]:
            matches = sorted(str(path.relative_to(docs)) for path in docs.glob(entries.pop()))
            entries += [page for page in matches if page not in entries]
