#!/bin/bash
# Every writer and every reader, on a compacted and on a trimmed stream. See README.md.
. "$(dirname "${BASH_SOURCE[0]}")/matrix.bash"
matrix --quick "$@"
