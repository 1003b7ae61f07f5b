#!/bin/bash
# sluice-check against a reader of histories that shares nothing with it (history_lines.py), on histories that are valid, spoiled, idle and malformed; and the page of one.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/lib/checks.bash"
build=${SLUICE_BUILD:-$root/build}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
/usr/bin/python3 -B "$root/tests/script/history_lines.py" "$build/sluice-check" "$work"
/usr/bin/python3 -B "$root/jepsen/harness/page.py" "$work/lose-1.json" "$work/page.html"
/usr/bin/python3 - "$work/page.html" <<'END'
# What the page must say, and that each tag is closed.
import html.parser
import sys

class Page(html.parser.HTMLParser):
    open, text = [], ''
    def handle_starttag(self, tag, attrs):
        assert not any(name in ('src', 'href') for name, _ in attrs), 'the page must need nothing else'
        self.open += [] if tag in ('meta',) else [tag]
    def handle_endtag(self, tag):
        assert self.open.pop() == tag, tag
    def handle_data(self, data):
        self.text += data

page = Page()
page.feed(open(sys.argv[1], encoding='utf-8').read())
assert not page.open, page.open
for words in ('2 anomalies', 'Acknowledged write lost', 'is lost: no replica goes beyond', 'isolate', 'led by node 2', 'Gaps between acknowledgements'):
    assert words in page.text, words
END
