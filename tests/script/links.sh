#!/bin/bash
# Checks that every link between the documents points to an existing file and heading.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
python3 - <<'PYTHON'
import pathlib
import re
import sys

ROOT = pathlib.Path()
files = [f for f in sorted(ROOT.rglob("*.md")) if not f.parts[0].startswith("build")]


def anchors(path):
    """The headings of a page as a browser names them."""
    text = re.sub(r"^```.*?^```", "", path.read_text(), flags=re.M | re.S)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).strip().replace(" ", "-") for heading in re.findall(r"^#+ (.*)$", text, re.M)}


broken = 0
for file in files:
    for number, line in enumerate(file.read_text().splitlines(), 1):
        for link in re.findall(r"\]\(([^)\s]+)\)", re.sub(r"`[^`]*`", "", line)):
            if "://" in link or link.startswith("mailto:"):
                continue
            name, _, heading = link.partition("#")
            target = file.parent / name if name else file
            if not target.exists():
                print(f"{file}:{number}: {link}: there is no such file")
                broken += 1
            elif heading and target.suffix == ".md" and heading not in anchors(target):
                print(f"{file}:{number}: {link}: {target} has no such heading")
                broken += 1
print(f"{len(files)} documents, {broken} broken links")
sys.exit(broken > 0 or not files)
PYTHON
