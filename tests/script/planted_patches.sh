#!/bin/bash
# Every mutant still applies. Only `--long` runs mutants, and only half of them, so a change to the
# product could otherwise disable one without notice.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/checks.bash"
cd "$root" || exit 1

for mutant in tests/planted/*.patch; do
    check "$mutant applies" patch -p1 --fuzz=1 --force --dry-run --silent -i "$mutant"
done
checked planted_patches
