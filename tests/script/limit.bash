# A time limit for the commands that scripts check. Sourced, never run.

command_limit_s=${command_limit_s:-600}

# limited COMMAND...: runs a program with the limit, and names it if the limit ends it. A shell
# function cannot be run that way: the limit of the whole script, in tests/run, applies to it.
limited() {
    if [ "$(type -t "$1")" != file ]; then
        "$@"
        return
    fi
    local status=0 start=$SECONDS
    timeout --foreground --kill-after 10 "$command_limit_s" "$@" || status=$?
    if [ "$status" -ne 0 ] && [ $((SECONDS - start)) -ge "$command_limit_s" ]; then
        echo "timed out after $command_limit_s s: $*" >&2
    fi
    return "$status"
}
