#!/bin/bash
# A transformation whose results exceed the limit of a response is called with fewer records. Only a
# record whose own result is too large fails.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

port=$(free_port)
/usr/bin/python3 -B "$stores/transform_size.py" "$port" >"$work/function.log" 2>&1 &
started_pids+=($!)
must "a node starts" cluster_up "$work/cluster" --nodes 1 --workers 0 --set limits=off --set tls=off
must "the function runs" curl -s --retry 30 --retry-delay 1 --retry-connrefused -o /dev/null "http://127.0.0.1:$port"
mkdir "$work/files"
"$build/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --metrics '' --file-directory "$work/files" >"$work/worker" 2>&1 &
started_pids+=($!)
must "a connection is created" exits 0 "$sluice" connection create disk --kind files --address out
must "a stream is created" exits 0 "$sluice" stream create events --shards 1

# 200 records with results of 30 kB, and then one with 5 MB, which is more than 6 MiB in base64
{ printf '3000 %05d\n' $(seq 200) && echo '420000 large'; } | "$sluice" put events >"$work/put" 2>&1
counts() {
    "$sluice" -o json delivery describe "$1" |
        /usr/bin/python3 -c 'import json, sys; s = {}; json.load(sys.stdin, object_hook=s.update); print(s["records_processed"], s["records_failed"])'
}
for kind in large lambda small; do
    must "$kind: a connection is created" exits 0 "$sluice" connection create "$kind" --kind http --address "http://127.0.0.1:$port/$kind"
    must "$kind: a delivery is created" exits 0 "$sluice" delivery create "$kind" --from events --to "files:$kind/" --transform "$kind" --every 1s
    check "$kind: only the large record fails" until_prints 30 '200 1' counts "$kind"
    check "$kind: few calls are needed" test "$(curl -s "http://127.0.0.1:$port/$kind")" -le 30
done
