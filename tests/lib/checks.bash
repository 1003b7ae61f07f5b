# Checks and waits for all shell tests. Source it, directly or through integration/common.bash or
# script/checks.bash. It also lets the Python programs that a test starts import this directory.
#
# integration/common.bash makes a script fail if a check has failed. Any other script must end
# with `exit "$failed"`. A check in a subshell or a pipeline is not counted.
PYTHONPATH=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)${PYTHONPATH:+:$PYTHONPATH}
export PYTHONPATH PYTHONDONTWRITEBYTECODE=1

checks=0 failures=0 failed=0 first_failure=
shown_on_failure=() # files with the last command's output, which a failed check prints
patience=5          # timeouts are given for an idle machine, and multiplied by this

pass() { # WHAT
    checks=$((checks + 1))
    printf 'ok %s\n' "$*"
}

failed() { # WHAT
    checks=$((checks + 1)) failures=$((failures + 1)) failed=1
    first_failure=${first_failure:-$*}
    printf 'FAIL: %s\n' "$*"
    if [ "${#shown_on_failure[@]}" -gt 0 ]; then
        tail -n 20 "${shown_on_failure[@]}" 2>&1 | cut -c 1-600 | sed 's/^/    | /' || true
    fi
}

# check WHAT COMMAND...: counts a failure unless the command succeeds. Always returns 0.
check() {
    local what=$1
    shift
    if [ $# -gt 0 ] && "$@"; then
        pass "$what"
    else
        failed "$what"
    fi
}

# must WHAT COMMAND...: like `check`, but a failure ends the script.
must() {
    local before=$failures
    check "$@"
    [ "$failures" -eq "$before" ] || exit 1
}

now_ms() {
    local now=${EPOCHREALTIME/[^0-9]/}
    printf '%s' "$((now / 1000))"
}

# until_ok SECONDS COMMAND...: repeats the command until it succeeds. Returns 1 after the timeout.
# $until_pause_s overrides the pause between attempts.
until_ok() {
    [[ $# -gt 1 && $1 =~ ^[0-9]+$ ]] || { failed "usage: until_ok SECONDS COMMAND: $*"; exit 1; }
    local deadline=$(($(now_ms) + $1 * 1000 * patience))
    shift
    until "$@"; do
        [ "$(now_ms)" -lt "$deadline" ] || return 1
        sleep "${until_pause_s:-0.1}"
    done
}

_prints() { # EXPECTED COMMAND...
    _printed=$("${@:2}") || true
    [ "$_printed" = "$1" ]
}

# until_prints SECONDS EXPECTED COMMAND...: like `until_ok`, but waits for the command's output.
until_prints() {
    until_ok "$1" _prints "${@:2}" && return
    printf "expected '%s', got '%s'\n" "$2" "$_printed"
    return 1
}
