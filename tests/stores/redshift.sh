#!/bin/bash
# Tests deliveries to Redshift, mocked by PostgreSQL and S3. See redshift.py for the limitations.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "PostgreSQL runs" postgres_start
must "S3 runs" s3_start
port=$(free_port)
postgres=${STORE_POSTGRES#*:}
/usr/bin/python3 "$stores/redshift.py" "$port" "${postgres%/*}" "$STORE_S3" >"$work/redshift.log" 2>&1 &
started_pids+=($!)
export STORE_REDSHIFT=127.0.0.1:$port/postgres
until (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do sleep 0.1; done
stories redshift
cat "$work/redshift.log"
