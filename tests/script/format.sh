#!/bin/bash
# Checks that the C files added after the first release follow .clang-format.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

files=$(tests/lint/new-files)
mapfile -t sources < <(grep '\.[ch]$' <<<"$files")
formatter=$(tests/lint/tool clang-format)
if ! printf '%s\n' "${sources[@]}" | xargs "$formatter" --dry-run --Werror --ferror-limit=1; then
    echo "FAIL: run $formatter -i on the files above"
    exit 1
fi
echo "checked ${#sources[@]} files"
