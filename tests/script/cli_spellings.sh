#!/bin/bash
# Tests that positions, sizes and durations have one spelling in all commands, that the former
# spellings keep their meanings, and how records that end with a newline are printed.
# Usage: cli_spellings.sh [BUILD_DIRECTORY]
root=$(cd "$(dirname "$0")/../.." && pwd)
[ $# = 0 ] || export SLUICE_BUILD=$1
. "$root/tests/script/node.bash"
node_start

quiet() { "$sluice" "$@" >/dev/null 2>"$work/err" || fail "sluice $*: $(cat "$work/err")"; }
field() { "$sluice" "$1" describe "$2" | sed -n "s/^$3  *//p"; } # NOUN NAME LABEL
stream_settings() { echo "$(field stream "$1" mode), $(field stream "$1" retention)," \
    "$(field stream "$1" 'record max')"; }

# ---- streams ----
quiet stream create new --mode on-demand --retention 2d --record-max 2MiB
same "current spellings" "on-demand, 48 h, 2048 KiB" "$(stream_settings new)"
quiet stream create old --on-demand --retention-hours=48 --record-max 2m
same "former spellings" "on-demand, 48 h, 2048 KiB" "$(stream_settings old)"
quiet stream update old --retention-hours 72
quiet stream update new --retention 72h
same "both updates" "72 h 72 h" "$(field stream old retention) $(field stream new retention)"
quiet stream create s --mode provisioned --shards 1

refused() { # MESSAGE ARGUMENT...
    status "sluice ${*:2}" 2 "$sluice" "${@:2}"
    told "sluice ${*:2}" "$1"
}
refused "from 1m to 36500d, not '59s'" stream update s --retention 59s
refused "from 1m to 36500d, or forever, not '7'" stream update s --retention 7
refused "from 1MiB to 10MiB, not '2MB'" stream update s --record-max 2MB
refused "expected a duration" put s --timeout 5MiB
refused "expected a size from 64MiB" sql --memory 1KiB 'SELECT 1'
refused "does not take a value" stream create x --on-demand=yes
refused "provisioned or on-demand" stream create x --mode auto
refused "unknown option '--seconds'" put s --seconds 1
refused "unknown option '--seconds'" bench report --seconds 1
same "refused updates changed nothing" "provisioned, 24 h, 1024 KiB" "$(stream_settings s)"

# The limits in these errors show the unit that each command gives a number without one.
refused "from 0 to 1h, not '3600001'" consume a s --gather 3600001
refused "from 1s to 1h, not '3601'" top --interval 3601
refused "from 1s to 5m, not '301'" sql --remote --timeout 301 'SELECT 1'
refused "from 1s to 10m, not '601'" bench disk --seconds 601
refused "from 7d to 30d, not '31'" key delete k --days 31

# ---- positions ----
quiet put s --timeout 2m <<<$'a\nb'
for option in --start --from; do
    for position in oldest trim-horizon TRIM_HORIZON earliest -5m; do
        same "get $option $position" "a b" "$("$sluice" get s $option $position | xargs)"
    done
    same "get $option latest" "" "$("$sluice" get s $option latest)"
    quiet consumer register s "c$option"
    same "tail $option" a "$("$sluice" tail s --consumer "c$option" $option oldest --limit 1)"
    refused "expected oldest, latest or a time" consume a s $option yesterday
    refused "expected oldest, latest or a time" transform a s new $option yesterday
done
same "consume" a "$("$sluice" consume app s --start oldest --gather 10ms 2>/dev/null | head -n 1)"
quiet app reset app --start latest
quiet app reset app --to trim-horizon
same "the position for people" oldest "$(field app app start)"
same "and in JSON" trim-horizon "$("$sluice" -o json app describe app | jq -r .start)"
refused "--since 2026-02-01 is later than --until" usage --from 2026-02-01 --to 2026-01-01
quiet stream metrics s --since -2h --until -1h
quiet stream metrics s --from -2h --to -1h

# ---- jobs ----
SLUICE_SECRET=x quiet connection create store --kind s3 --address http://127.0.0.1:1 --user key
for spelling in 'new 7MiB oldest' 'old 7m trim-horizon' 'bytes 7340032 earliest'; do
    read -r name size start <<<"$spelling"
    quiet delivery create "$name" --from s --to s3://bucket/ --buffer "$size" --every 7m \
        --start "$start"
    same "delivery $name" "7MiB 7m oldest" \
        "$(for label in buffer every start; do field delivery "$name" $label; done | xargs)"
done

# ---- newlines ----
quiet stream create lines
printf '\0\0\0\0\0\0\0\2a\n\0\0\0\0\0\0\0\1b\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\3c\n\n' >"$work/frames"
quiet produce lines --frames <"$work/frames"
quiet consumer register lines c
on_terminal() {
    python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' "$sluice" "$@" </dev/null | tr -d '\r'
}
same "a pipe gets every byte" 'a//b//c///' "$("$sluice" get lines | tr '\n' /)"
same "get on a terminal" 'a/b//c//' "$(on_terminal get lines | tr '\n' /)"
same "tail on a terminal" 'a/b//c//' \
    "$(on_terminal tail lines --consumer c --start oldest --limit 4 | tr '\n' /)"
checked cli_spellings
