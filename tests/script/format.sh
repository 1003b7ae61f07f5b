#!/bin/bash
# Checks that new C files follow .clang-format. Files older than that rule are exempt. To fix a
# file, run `clang-format -i FILE`.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
since=b40977b # the last commit before the rule
if ! git -c safe.directory='*' cat-file -e "$since^{commit}" 2>/dev/null; then
    echo "skipped: no git history, so new files cannot be told from old ones"
    exit 77
fi
mapfile -t new < <(git -c safe.directory='*' diff --name-only --diff-filter=A -M "$since" -- '*.c' '*.h')
failed=0
for file in "${new[@]}"; do
    if ! clang-format --dry-run --Werror "$file" 2>/dev/null; then
        echo "clang-format -i $file"
        failed=1
    fi
done
echo "${#new[@]} new files"
exit "$failed"
