#!/bin/bash
# Every command and option that the help shows stands in the man page and in the bash completion, which know no others; and wrong usage
# exits with 2. Usage: cli_help.sh [PATH OF sluice]
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
sluice=${1:-${SLUICE_BUILD:-$root/build}/sluice}
man=$root/client/cli/sluice.1
PATH=$(dirname "$sluice"):$PATH # the completion runs the command
. "$root/tests/script/checks.bash"

# Plain text of the man page without roff's escapes.
plain=$(sed -e 's/\\f[BRIP]//g' -e 's/\\-/-/g' -e 's/\\&//g' "$man")
source "$root/client/cli/sluice.bash-completion"

# What the completion offers after the given words.
offers() {
    COMP_WORDS=(sluice "$@")
    COMP_CWORD=$#
    COMPREPLY=()
    _sluice
    printf '%s\n' "${COMPREPLY[@]}"
}

mapfile -t commands < <("$sluice" help --all | sed -n '/^Commands/,/^$/p' | sed -n 's/^  \([a-z0-9-]*\( [a-z0-9][a-z0-9-]*\)\{0,2\}\)  .*/\1/p')
[ "${#commands[@]}" -ge 15 ] || fail "the help lists only ${#commands[@]} commands"

# The overview fits a terminal of 80 x 24, and has exactly the groups of the complete list.
overview=$("$sluice" --help)
[ "$(wc -l <<<"$overview")" -lt 24 ] || fail "--help has $(wc -l <<<"$overview") lines"
[ "$(wc -L <<<"$overview")" -le 80 ] || fail "--help has $(wc -L <<<"$overview") columns"
groups=$({ cut -c1-40 <<<"$overview"; cut -c41- <<<"$overview"; } | awk '/^  [a-z]/ { print $1 }' | sort)
[ "$groups" = "$(printf '%s\n' "${commands[@]%% *}" | sort -u)" ] || fail "--help lists the groups: $(xargs <<<"$groups")"
[ "$("$sluice" --help --all)" = "$("$sluice" help --all)" ] || fail "--help --all is not the complete list"

has_line() { [[ $'\n'$1$'\n' == *$'\n'"$2"$'\n'* ]]; }
declare -A next_words
former='trim.horizon|--[a-z-]+ (BYTES|MIB|MS|S|SECONDS) | [0-9]+[kg][^a-z]'
for command in "${commands[@]}"; do
    [ "${command%% *}" = "${group-}" ] || { group=${command%% *}; listed=$("$sluice" "$group" --help); }
    [[ $command == "$group" || $listed == *"  $command  "* ]] || fail "its group's help lacks '$command'"
    read -r -a names <<<"$command"
    command=${names[*]}
    [[ $plain == *"sluice $command"* ]] || fail "man page: no 'sluice $command'"
    for ((i = 0; i < ${#names[@]}; i++)); do
        before="sluice ${names[*]:0:i}"
        has_line "${next_words[$before]:=$(offers "${names[@]:0:i}" "")}" "${names[i]}" ||
            fail "completion: no '${names[i]}' of '$command'"
    done
    text=$("$sluice" help $command) || fail "no help for '$command'"
    mapfile -t options < <(sed -n 's/^  \(--[a-z-]*\).*/\1/p' <<<"$text")
    [[ ! $text =~ $former ]] || fail "help of '$command' shows a former spelling: ${BASH_REMATCH[0]}"
    completed=$(offers $command --)
    for option in "${options[@]}"; do
        [[ $plain == *"$option"* ]] || fail "man page: no $option of '$command'"
        has_line "$completed" "$option" || fail "completion: no $option of '$command'"
    done
    for option in $completed; do
        case $option in --endpoint|--profile|--help|--version) continue ;; esac
        [[ " ${options[*]} " == *" $option "* ]] || fail "completion offers $option, which '$command' does not know"
    done
done
while read -r command; do
    printf '%s\n' "${commands[@]% }" | grep -qx -- "$command" || fail "the man page promises '$command'"
done < <(sed -n 's/\\-/-/g; s/^\.SS sluice \([a-z-]* *[a-z0-9-]* *[a-z0-9-]*\).*/\1/p' "$man" | sed 's/ *$//' | grep -v '^help$')

completes() {
    local wanted=$1
    shift
    [ "$(offers "$@" | xargs)" = "$wanted" ] || fail "completion of '$*' is not '$wanted'"
}
completes "as-is lines parquet" delivery create d --format ""
completes opensearch connection create c --kind o
completes "oldest latest" mapping create m --start ""
completes "oldest latest" get s --start ""
completes --all help --a
completes "data json" --endpoint localhost : 4570 get s --format ""
completes json get s --format = j
completes "json text csv" usage -o ""
completes "total day hour" usage --by ""
completes "set unset" cluster config ""
completes "restart rebalance recover" dev fault re
completes "$root/LICENSE" put --key k s "$root/LICEN"
completes "" consume a s -- cat --
completes "" a b c d e f g h i ""
completes --bisect mapping update m --partial --bi

usage() { "$sluice" "$@" >/dev/null 2>&1; [ $? -eq 2 ] || fail "exit status of 'sluice $*' is not 2"; }
usage
usage nonsense
usage stream nonsense
usage stream create
usage stream create a b
usage stream create a --shards 0
usage stream create a --shards many
usage stream create a --nonsense
usage usage ""
usage usage --from 2026-02-01 --to 2026-01-01
usage stream list --shards 3
near() { local wanted=$1; shift; "$sluice" "$@" 2>&1 | grep -qF "did you mean '$wanted'?" || fail "sluice $*: '$wanted' is not offered"; }
near "stream list" streams list
near "stream create" stream creat s
near "get orders" gte orders
near --shards stream create a --shard 3
usage put
usage put s --key a --key-regex b
usage put s --key a --delete
usage put s --key-regex '('
usage get s --from yesterday
usage tail s --consumer ""
usage tail s --consumer c --from yesterday
usage -o xml stream list
usage --endpoint
usage bench put --records 0
usage stream encrypt s
usage stream encrypt s k --stop
usage key delete k --days 6
usage key rotation k
usage key alias a
usage stream columns s id
usage stream columns s 'id BIGINT' --clear
usage delivery create d --to http --columns a
usage mapping create m --from s --function f --filter nonsense
usage query create q
usage query create q 'INSERT INTO a SELECT 1 FROM b' --file c
usage query create q 'INSERT INTO a SELECT 1 FROM b' --table t
usage query create q 'INSERT INTO a SELECT 1 FROM b' --table t=s3://bucket/key
usage query create q 'INSERT INTO a SELECT 1 FROM b' --table 't(id)=s3://bucket/key'
usage query create q 'INSERT INTO a SELECT 1 FROM b' --dialect kinesis
usage query create q 'INSERT INTO a SELECT 1 FROM b' --source a=b
usage query create q 'INSERT INTO a SELECT 1 FROM b' --partitions 65
# The unknown option ends each command after its parser has seen the repeated one.
refuses_twice() { "$sluice" "${@:2}" "$1" a "$1" b --no-such-option 2>&1 | grep -q 'only once'; }
refuses_twice --shards stream create || fail "a second value of --shards is accepted"
! refuses_twice --filter mapping create || fail "a job takes only one --filter"
repeatable=0
while read -ra words; do
    repeatable=$((repeatable + 1))
    ! refuses_twice "${words[@]}" || fail "${words[*]}: its help says that it can be repeated"
done < <(awk '/^### sluice / { command = substr($0, 12) }
    /^\| `--.* be repeated/ { print substr($2, 2), command }' \
    "$root/deploy/manual/reference/commands.md")
[ $repeatable -gt 20 ] || fail "only $repeatable options can be repeated"
[ "$("$sluice" --version)" != "" ] || fail "no version"
command -v man >/dev/null && { man --warnings -l "$man" >/dev/null 2>/tmp/cli_help.$$ && [ ! -s /tmp/cli_help.$$ ] || fail "man page: $(cat /tmp/cli_help.$$)"; rm -f /tmp/cli_help.$$; }
[ $failed -eq 0 ] && echo "cli_help: ${#commands[@]} commands are documented and completed"
exit $failed
