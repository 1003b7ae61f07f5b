#!/bin/bash
# Every writer, by every reader, by every state of a stream. See README.md.
. "$(dirname "${BASH_SOURCE[0]}")/matrix.bash"
matrix "$@"
