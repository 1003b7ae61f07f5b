#!/bin/bash
# Checks that the C files added after the first release follow .clang-format.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

files=$(tests/lint/new-files)
mapfile -t sources < <(grep '\.[ch]$' <<<"$files")
failed=0
for file in "${sources[@]}"; do
    if ! clang-format --dry-run --Werror "$file" 2>/dev/null; then
        echo "FAIL: not formatted; run clang-format -i $file"
        failed=1
    fi
done
echo "checked ${#sources[@]} files"
exit "$failed"
