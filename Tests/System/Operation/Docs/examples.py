"""Examples of configuration: each has to be valid within a file that has what it leaves out."""

import os
import re
import subprocess
import tempfile
from pathlib import Path

from edits import is_whole_file
from pages import Block

NODE = """cluster: "x", node: { id: 1, name: "gw1" }, dataDirectory: "data",
peers: [{ id: 1, name: "gw1", raft: "127.0.0.1:8101", admin: "127.0.0.1:8091" }],"""
GATEWAY = {
    "listeners": '[{ name: "web", port: 80 }]',
    "routes": "[]",
    "upstreams": '[{ name: "app", backends: [{ address: "10.0.0.21:8080" }] }]',
}
# What the routes of an example name.
LISTENERS = '[{ name: "web", port: 80 }, { name: "internal", port: 81 }]'
UPSTREAM = re.compile(r'upstream: "([a-z][a-z0-9-]*)"')
WHOLE_FILE = re.compile(r"(//[^\n]*\n)*\{\n(.*\n)?  (listeners|acme):", re.DOTALL)
FRAGMENT = re.compile(r"\A// In .*\n")
# Variables that an example takes from the environment.
VARIABLES = {"APP_HOST": "10.0.0.21", "PORT": "8080"}
# Files that an example names are on the reader's machines, and names such as example.org get no certificates.
ABSENT = re.compile(r"No such file|there will be no certificate")


def file_with(example: str) -> list[str]:
    """The files that the example may be a part of."""
    text = FRAGMENT.sub("", example).strip().rstrip(",")
    left_out = [key for key in GATEWAY if not re.search(rf"^{key}:", text, re.MULTILINE)]
    gateway = " ".join(f"{key}: {GATEWAY[key]}," for key in left_out)
    names = sorted({"app", *UPSTREAM.findall(text)})
    upstreams_of_routes = ", ".join(f'{{ name: "{name}", backends: [] }}' for name in names)
    rest = f"upstreams: [{upstreams_of_routes}], listeners: {LISTENERS}"
    upstream = "" if "backends:" in text else "backends: [],"
    upstreams = f"{{ listeners: {GATEWAY['listeners']}, routes: [], upstreams: [%s] }}"
    listeners = '{ listeners: [{ name: "web", port: 443, %s }], routes: [], upstreams: [] }'
    return [
        text,
        f"{{ {gateway} {text}\n }}",
        f"{{ {NODE} {text}\n }}",
        text.replace("{", f"{{ listeners: {LISTENERS},", 1),
        f"{{ {rest}, {text}\n }}",
        f"{{ {rest}, routes: [{text}\n ] }}",
        f'{{ {rest}, routes: [{{ path: "/", upstream: "app", {text}\n }}] }}',
        upstreams % f"{text}\n",
        upstreams % f'{{ name: "app", {upstream} {text}\n }}',
        listeners % f"{text}\n",
        listeners % f"tls: {{ {text}\n }}",
    ]


def wrong_block(binary: Path, block: Block) -> str:
    """Leaves the edits that guides.py applies to that test."""
    if block.file and "not run" not in block.notes:
        return ""
    if not (block.file or FRAGMENT.match(block.text) or is_whole_file(block.text)):
        return "a fragment's first line must say where it belongs, such as `// In a route:`"
    return wrong_example(binary, block.text)


def wrong_example(binary: Path, example: str) -> str:
    """What is wrong with it in the file that it fits best, or nothing."""
    if WHOLE_FILE.match(example.strip()) and "virtualAddresses:" not in example:
        return "a complete gateway file needs virtualAddresses, or applying it takes the reader's cluster offline"
    answers = []
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "example.json5"
        for text in file_with(example):
            path.write_text(text)
            done = subprocess.run(
                [binary, "validate", path],
                env=os.environ | VARIABLES,
                capture_output=True,
                text=True,
                check=False,
            )
            problems = [line for line in done.stderr.splitlines() if not ABSENT.search(line)]
            if done.returncode in (0, 1) and not problems:
                return ""
            answers.append("\n".join(problems))
    return min(answers, key=len)
