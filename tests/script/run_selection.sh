#!/bin/bash
# The stages and parts of tests/run omit no test, and --resume repeats exactly what has not passed.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
. "$root/tests/script/checks.bash"
. "$root/tests/lib/selection.bash"

list() { "$root/tests/run" --list "$@" | sort; }
cd "$root" && load_selection || exit 1
list >"$work/short"
list --long >"$work/long"
list --rest | sort - "$work/short" >"$work/gate"
same "the stages have no test in common" "" "$(uniq -d "$work/gate")"
same "the short stage has the tests of its list" "$(grep -oE '\S+' <<<"$short_list" | sort)" \
    "$(cat "$work/short")"
same "CI omits only the listed and the sampled tests" "" "$(
    comm -13 "$work/gate" "$work/long" | while read -r name; do
        matches "$name" "$long_list asan/* tsan/* fuzz/* crash/* sim/* */clang-analyzer" ||
            echo "$name"
    done
)"
same "each test is in one part" "$(cat "$work/long")" \
    "$(for k in 1 2; do list --long --part $k/2; done | sort)"
for part in 0/2 3/2 2 a/b; do
    status "the part $part is refused" 2 "$root/tests/run" --list --long --part $part
done
for part in 1/2 2/2; do
    status "part $part accepts a test of any part" 0 tests/run --list --part $part --only lint/text
done
status "a part refuses an unknown test" 1 tests/run --list --part 1/2 --only lint/txet

# A project with two tests, of which one fails until the file `repaired` exists.
mkdir -p "$work/tree"/{.ci,deploy,tests/{lib,script,unit,planted}} "$work/stubs"
cp --parents .gitignore .ci/run deploy/as_owner.bash tests/{run,limit,lib/selection.bash} \
    "$work/tree"
cd "$work/tree" || exit 1
write_script() { printf '#!/bin/bash\n%s\n' "$2" >"$1" && chmod +x "$1"; }
write_script deploy/packages true
write_script "$work/stubs/cmake" 'mkdir -p build'
write_script "$work/stubs/ninja" true
write_script "$work/stubs/chrt" 'shift 2; exec "$@"'
write_script tests/script/good.sh "echo good >>'$work/ran'"
write_script tests/script/bad.sh "echo bad >>'$work/ran'; test -e '$work/repaired'"
touch tests/{short,long}.list
git init -q . && git add . && git -c user.name=test -c user.email=test@localhost commit -qm test

runs() { # LABEL STATUS TESTS OPTION...
    : >"$work/ran"
    PATH=$work/stubs:$PATH TMPDIR=$work status "$1" "$2" tests/run --only 'script/*' "${@:4}"
    same "$1: the tests" "$3" "$(sort "$work/ran" | xargs)"
}
runs "the first run" 1 "bad good"
touch "$work/repaired"
runs "a resumed run" 0 bad --resume
told "counts the earlier pass and the build" '^3 passed, 0 failed$'
rm "$work/repaired"
runs "without --resume" 1 "bad good"
runs "a later failure cancels a pass" 1 bad --resume
echo '# changed' >>tests/long.list
runs "a changed file cancels all" 1 "bad good" --resume
touch new
runs "and so does a new one" 1 "bad good" --resume

# shellcheck disable=SC2016 # the stub expands it
write_script tests/run 'echo "2 passed, 0 failed"; [ "$1" != "$FAILING" ]'
FAILING=none status "CI passes with both stages" 0 .ci/run
same "and adds them up" "4 passed, 0 failed" "$(tail -n 1 "$work/out")"
FAILING='' status "CI fails with the first stage" 1 .ci/run
FAILING=--rest status "and with the second" 1 .ci/run
checked run_selection
