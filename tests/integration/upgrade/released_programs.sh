#!/bin/bash
# Tests that programs written for the last release still work. The protocol's fields and the C
# declarations still exist. The release's CLI tests pass with its CLI against today's nodes, and with
# today's CLI against its nodes. A C program compiles, links and runs unchanged. The release's Python,
# SQL and job tests pass with today's programs, once the upgrade steps have been applied to them.
# tests/released compares the other names.
release=last
network=own
. "$(dirname "${BASH_SOURCE[0]}")/released.bash"

quiet() { "$@" >"$work/said" 2>&1 || { tail -n 5 "$work/said"; return 1; }; }

# ---- released names ------------------------------------------------------------------------------
export AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test AWS_DEFAULT_REGION=us-east-1
fields() { # PROTO FILE: prints the native protocol's fields
    perl -ne 's{//.*}{};
        while (/\b(?:message|enum|oneof)\s+(\w+)\s*\{|(\})|((?:repeated\s+)?[\w.]+)\s+\w+\s*=\s*(\d+)\s*;|(\w+)\s*=\s*(\d+)\s*;/g) {
            if ($1) { push @in, $1 } elsif ($2) { pop @in } else { print "field ", join(".", @in), " ", $4 // $6, " ", $3 // $5, "\n" }
        }' "$1"
}
fields "$released/proto/sluice.proto" | sort -u >"$work/old.fields"
fields "$repo/proto/sluice.proto" | sort -u >"$work/new.fields"
check "the protocol's fields were found" [ "$(wc -l <"$work/old.fields")" -ge 400 ]
nothing() { ! grep . >&2; }
check "all of them are there, as they were" nothing < <(comm -23 "$work/old.fields" "$work/new.fields")
said() { "$new/sluiced" --config <(sed -E 's/^#([a-z-]+ =)/\1/' "$released/deploy/sluice.conf") --replicas 0 2>&1; }
# only the flag is rejected
check "the released version's configuration is taken, with every setting said" grep -q 'setting replicas: 0 is not' < <(said)

# ---- C programs ----------------------------------------------------------------------------------
node_up() { free_ports && single_start "$work/new" --limits off && until_ok 20 single_ready; }
must "one of today's nodes starts" node_up
must "the library is as new as its headers" quiet cmake --build "$new" --target sluice_archive
must "today's version is installed" quiet cmake --install "$new" --prefix "$work/usr"
check "all that the headers declared is there" python3 "$repo/tests/integration/upgrade/released_headers.py" "$released/usr/include/sluice" "$work/usr/include/sluice"
streams=0
for usr in "$released/usr" "$work/usr"; do
    flags=$(PKG_CONFIG_PATH=$(dirname "$(find "$usr" -name sluice.pc)") pkg-config --static --cflags --libs sluice)
    # shellcheck disable=SC2086 # words
    must "a program written then compiles with $([ "$usr" = "$work/usr" ] && echo "today's" || echo "that version's") library" cc -std=gnu11 -Wall -Wextra -Werror "$repo/tests/integration/upgrade/released_client.c" -o "$work/client" $flags
    check "and works with today's node" exits 0 timeout 30 "$work/client" "stream-$((++streams))"
    cat "$work/out" "$work/err" >"$work/client.$streams"
done
check "it says the same with either library" diff "$work/client.1" "$work/client.2"

# ---- the released version's CLI tests ------------------------------------------------------------
# Each starts its own nodes. Messages may have been reworded; exit statuses, data and lists must
# match.
mkdir -p "$work/spec/tests"
cp -r "$released/tests/"{script,compat,integration,golden,lib,stores,sql} "$work/spec/tests/"
ln -s "$released"/{client,deploy,jepsen,proto,raft,server,storage,CMakeLists.txt} "$work/spec/"
echo 'told() { ok; }' >>"$work/spec/tests/script/checks.bash"
runs=() names=()
run() { # NAME SLUICE SLUICED SCRIPT
    names+=("$1")
    timeout $((100 * patience)) env SLUICE_BUILD="$work/$2-$3" "$work/spec/tests/$4.sh" >"$work/$1.log" 2>&1 </dev/null &
    runs+=($!)
}
for mix in old-new new-old; do
    mkdir "$work/$mix"
    from=${mix%-*} to=${mix#*-}
    ln -s "${!from}/sluice" "${!to}/sluiced" "$work/$mix/"
    for script in put_get tail key user audit; do
        run "$script, $from command, $to node" "$from" "$to" "script/cli_$script"
    done
done
run "the Kinesis API, new node" old new compat/smoke
await_runs() {
    local i status log
    for i in "${!runs[@]}"; do
        status=0
        wait "${runs[i]}" || status=$?
        log=$work/${names[i]}.log
        if [ "$status" = 0 ]; then
            pass "${names[i]}"
        else
            failed "${names[i]}: status $status"
            { grep -m 20 '^FAIL' "$log" || true; tail -n 10 "$log"; } | cut -c1-500
        fi
    done
    runs=() names=()
}
await_runs

# ---- the released version's Python, SQL and job tests --------------------------------------------
# Only the tests and the manual's examples are old. They build today's wheel, and start today's
# programs.
ln -sfn "$repo"/{client,deploy,proto,storage,CMakeLists.txt,build-python,build-duckdb} "$work/spec/"
ln -s "$new" "$work/new-new"
sed -i -e "s|\$repo/client/python|$repo/client/python|" \
    -e "s|\$repo/deploy/manual|$released/deploy/manual|" "$work/spec/tests/compat/python.sh"
follow_step() { # STEP TEST SED_SCRIPT: applies an upgrade step of the release notes to a test
    grep -qF -- "- **$1" "$repo/deploy/manual/reference/release-notes.md" &&
        sed -i "$3" "$work/spec/tests/$2" && ! cmp -s {"$released","$work/spec"}/tests/"$2"
}
must "a delay is added" follow_step 'New SQL with event time must state its delay' \
    integration/sql/queries.sh 's/time := t)/time := t, delay := INTERVAL 0 SECOND)/'
must "an unfit column is cast" follow_step 'A SELECT fails if a value does not fit' sql/sql.sh "
    s/SELECT id, \(price, name, .* typed\) WHERE id IS/SELECT @ AS id, \1 WHERE @ IS/
    /SELECT @ AS id/s/@/TRY_CAST(try(data->>'id') AS INTEGER)/g
    /^check .one that does not fit is told/d"
must "failed puts are read" follow_step "Python's \`flush()\` and" compat/python_producer.py '
    s/^@scenario(stderr=r".Afailed to store 1 record \[.*/@scenario()/
    /^def inherited_future/,/^$/s/lifetime_s=600/&, on_error=lambda *_: None/
    /^def \(destructor_at_exit\|logging_to_the_producer\)/,/^def /s/put("missing", .*)$/&.exception()/
    /^def ignored_failures/,/^$/s/put_all(.*)$/[future.exception() for future in &]/'
must "loops acknowledge" follow_step 'A second loop over a Python consumer' compat/python_consumer.py '
    /^def loops_continue/,/^def /s/) + \(asyncio\|take\)/); consumer.acknowledge(); seen += \1/g
    /^def forked_consumer/,/^def /s/assert take(records, 4)/consumer.acknowledge(); &/'
for script in compat/python sql/sql integration/sql/queries script/cli_delivery \
    integration/jobs/mappings; do
    run "the release's ${script##*/} test" new new "$script"
    await_runs
done
