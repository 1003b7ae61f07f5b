# checks.bash: what the scripts that try out a command share. Sourced, never run; the caller gives a folder $work, and ends with `checked NAME`.
. "$(dirname "${BASH_SOURCE[0]}")/limit.bash"
. "$(dirname "${BASH_SOURCE[0]}")/../lib/checks.bash"
ok() { pass >/dev/null; }
fail() { failed "$@"; }
# same WHAT EXPECTED GOT
same() { if [ "$2" = "$3" ]; then ok; else fail "$1: expected '$2', got '$3'"; fi; }
# status WHAT EXPECTED COMMAND...: its exit status. What it said is in $work/out and $work/err.
status() {
    local what=$1 expected=$2 got
    shift 2
    limited "$@" >"$work/out" 2>"$work/err"
    got=$?
    if [ "$got" = "$expected" ]; then ok; else fail "$what: exit status $got, expected $expected: $(tail -n 5 "$work/out" "$work/err")"; fi
}
# told WHAT TEXT: in what the last command said
told() { if grep -q -- "$2" "$work/out" "$work/err"; then ok; else fail "$1: '$2' is not in '$(cat "$work/out" "$work/err")'"; fi; }
# checked NAME: ends the script
checked() {
    [ $failed = 0 ] && echo "$1: $checks checks"
    exit $failed
}
