#!/bin/bash
# For each service with a generated API model, the operations that have an input shape are exactly
# those with a row in the dispatch table, and each has one handler.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/tests/script/checks.bash"

# service NAME LEAST: the operations of server/aws/NAME
service() {
    local folder=$root/server/aws/$1 upper=${1^^} model table with operation n
    model=$(sed -n "/define AWS_${upper}_OPERATIONS/,/^\$/p" "$root/server/aws/aws_names.h" | grep -oE '^ +X\([A-Za-z]+\)' | tr -d ' X()' | sort)
    [ "$(wc -l <<<"$model")" -ge "$2" ] || fail "only $(wc -l <<<"$model") operations in the model of $1"
    with=$(sed -nE "s/^    \{\"([A-Za-z]+)\", &aws_$1, &.*/\1/p" "$root/server/aws/aws_$1_table.c" | sort) # those that have an input: the others are refused before they run
    table=$(sed -nE 's/^ *(STREAM_)?OPERATION\(([A-Za-z]+), [0-9]+\),$/\2/p' "$folder/$1_operations.c" | sort)
    diff <(echo "$with") <(echo "$table") || fail "$1_operations.c (>) has other operations than the model (<)"
    while read -r operation; do
        n=$(cat "$folder"/*.c | grep -cE "^void $1_$operation\(struct call \*")
        [ "$n" = 1 ] || fail "$n functions for $operation of $1"
    done <<<"$with"
    echo "$1: $(wc -l <<<"$model") operations, $(wc -l <<<"$with") with a function"
}

service kinesis 57
service kms 56
service firehose 12
service lambda 99
service analytics 20
exit "$failed"
