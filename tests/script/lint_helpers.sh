#!/bin/bash
# tests/lint/helpers finds each planted copy of a shared helper, and accepts uses of the helpers.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/checks.bash"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/tests/lint"
cp "$root"/tests/lint/{helpers,new-files} "$work/tests/lint"

lint() { # STATUS FILE SOURCE
    printf '%b\n' "$3" >"$work/tests/$2"
    status "$3" "$1" "$work/tests/lint/helpers"
    rm "$work/tests/$2"
}
plant() { # MESSAGE FILE SOURCE
    lint 1 "$2" "$3"
    told "$3" "^tests/$2:[0-9]*: $1"
}

plant redefines a.py 'def check(ok, what):\n    pass'
plant redefines a.sh 'python3 - <<END\ndef until(f): pass\nEND'
plant redefines a '#!/bin/bash\ncheck() # COMMAND...\n{\n    "$@"\n}'
plant redefines a.sh 'fail() { echo "$*"; failed=1; }'
plant redefines a.mjs 'export async function until(f) {}'
plant redefines a.mjs 'const check = (ok) => ok;'
plant polls a.py 'def soon(f):\n    while not f():\n        time.sleep(1)'
plant polls a.sh 'soon() { until "$@"; do sleep 1; done; }'
plant polls a.sh 'soon() { for _ in 1 2; do "$@" && return; sleep 1; done; }'
plant starts a.py 'from http.server import HTTPServer'
plant starts a.sh 'python3 -m http.server'
plant starts a.mjs 'import { createServer } from "node:http";'

lint 0 a.py 'from checks import until\ndef soon(f):\n    return until(5, f)'
lint 0 a.py 'import http.client\nclass A:\n    def check(self):\n        pass'
lint 0 a.sh 'soon() { check "$1" until_ok 5 "${@:2}"; }'
checked lint_helpers
