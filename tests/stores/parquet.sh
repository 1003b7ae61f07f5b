#!/bin/bash
# A delivery writes Parquet, and two independent readers (Apache Arrow and hyparquet) find the same
# rows and column types. Records that do not fit the columns go to the failure destination.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

SLUICE_DUCKDB=$("$repo/client/query/library" "$repo/build-duckdb") || { say "FAIL: DuckDB's library cannot be had"; exit 1; }
export SLUICE_DUCKDB
must "S3 runs" s3_start
must "three nodes start" cluster_up "$work/cluster" --workers 0
s3() { /usr/bin/python3 "$stores/objects.py" "$@"; }
must "a bucket is made" s3 make out
printf '%s' "$STORE_SECRET" >"$work/secret"
must "a connection is made" exits 0 "$sluice" connection create store --kind s3 --address "$STORE_S3" --user "$STORE_KEY" --secret-file "$work/secret"
must "a stream is made" exits 0 "$sluice" stream create orders
must "a delivery with columns" exits 0 "$sluice" delivery create typed --from orders --to s3://out/typed/ --format parquet --compression zstd --every 1s --error-prefix failed/ \
    --columns 'id:bigint,at:timestamp,name:string=customer.name,paid:boolean,price:decimal(10,2)'
must "a delivery that finds its columns" exits 0 "$sluice" delivery create found --from orders --to s3://out/found/ --format parquet --every 1s
"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --ca "$SLUICE_CA" --metrics '' >"$work/worker" 2>&1 &
started_pids+=("$!")
{
    for i in $(seq 200); do
        printf '{"id": %d, "at": "2026-01-31T12:%02d:00+02:00", "customer": {"name": "O'\''Neill \\"%d\\" ü"}, "paid": %s, "price": %d.5}\n' "$i" $((i % 60)) "$i" "$([ $((i % 2)) = 0 ] && echo true || echo false)" "$i"
    done
    printf '%s\n' '{"id": "no number"}' 'no JSON'
} >"$work/rows"
must "records are put" exits 0 "$sluice" put orders "$work/rows"

arrow=$("$stores/moto")/tools/bin/python
compat=$("$repo/tests/compat/modules") || exit 1
node=$(echo "$compat"/node_modules/node-linux-*/bin/node)
read_all() {
    rm -rf "$work/objects"
    mkdir "$work/objects"
    s3 save out typed/ "$work/objects" && "$arrow" "$stores/parquet.py" "$work/objects" >"$work/arrow" && [ "$(wc -l <"$work/arrow")" -ge 200 ]
}
must "all rows are there" until_ok 60 read_all
check "as they were put" [ "$(sed -n 1p "$work/arrow")" = '{"at": "2026-01-31T10:01:00", "id": 1, "name": "O'"'"'Neill \"1\" ü", "paid": false, "price": "1.50"}' ]
check "another reader finds the same" env NODE_PATH="$compat/node_modules" "$node" "$stores/parquet.mjs" "$compat/node_modules" "$work/objects" "$work/arrow"
failures_there() { s3 lines out failed/ | zstd -dc >"$work/lines" && [ "$(jq -r '.rawData | @base64d' "$work/lines" | sort | paste -sd+)" = 'no JSON+{"id": "no number"}' ]; }
check "what does not fit has its place, as lines of JSON" until_ok 30 failures_there
found() { [ "$(s3 list out found/ | grep -c '\.parquet$')" -ge 1 ]; }
check "columns are found from the records" until_ok 30 found
