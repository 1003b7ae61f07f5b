# stores.bash: delivery destinations on loopback. Source it after tests/integration/common.bash; do
# not run it.
declare -F cluster_up >/dev/null || . "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"
stores=$repo/tests/stores

# free_port: prints a port that is currently unused
free_port() { /usr/bin/python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }

# certificates: creates a CA (PEM text in STORE_CA), a server certificate for 127.0.0.1 (server.pem,
# server.key), and an unrelated CA (STORE_OTHER_CA)
certificates() {
    local name
    for name in ca other; do
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$name" -days 2 -keyout "$work/$name.key" -out "$work/$name.pem" 2>/dev/null || return 1
    done
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server -keyout "$work/server.key" 2>/dev/null |
        openssl x509 -req -CA "$work/ca.pem" -CAkey "$work/ca.key" -CAcreateserial -days 2 -extfile <(echo subjectAltName=IP:127.0.0.1) -out "$work/server.pem" 2>/dev/null || return 1
    STORE_CA=$(cat "$work/ca.pem")
    STORE_OTHER_CA=$(cat "$work/other.pem")
    export STORE_CA STORE_OTHER_CA
}

# s3_start: starts moto, which verifies signatures. Sets STORE_S3, STORE_KEY and STORE_SECRET, and
# $s3 to its pid.
s3_start() {
    local folder port action
    folder=$("$stores/moto") || return 1
    port=$(free_port)
    export STORE_S3=http://127.0.0.1:$port
    # The first three calls are unauthenticated: they create the access key.
    INITIAL_NO_AUTH_ACTION_COUNT=3 "$folder/tools/bin/moto_server" -H 127.0.0.1 -p "$port" >"$work/s3.log" 2>&1 &
    s3=$!
    started_pids+=("$s3")
    curl -s --retry 60 --retry-delay 1 --retry-connrefused -o /dev/null "$STORE_S3/moto-api/" || return 1
    local policy='{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}'
    for action in 'CreateUser' 'PutUserPolicy&PolicyName=p' 'CreateAccessKey'; do
        curl -s -H 'Authorization: AWS4-HMAC-SHA256 Credential=x/20260101/us-east-1/iam/aws4_request, SignedHeaders=host, Signature=x' \
            --data "Action=$action&UserName=t&Version=2010-05-08" --data-urlencode "PolicyDocument=$policy" "$STORE_S3/" >"$work/s3.key" || return 1
    done
    STORE_KEY=$(sed -n 's|.*<AccessKeyId>\(.*\)</AccessKeyId>.*|\1|p' "$work/s3.key")
    STORE_SECRET=$(sed -n 's|.*<SecretAccessKey>\(.*\)</SecretAccessKey>.*|\1|p' "$work/s3.key")
    export STORE_KEY STORE_SECRET
    [ -n "$STORE_SECRET" ]
}

# postgres_start: starts a private PostgreSQL with optional TLS. Sets STORE_POSTGRES to
# host:port/database. The user is postgres, with the password "open sesame". Arguments are passed
# to the server.
postgres_start() {
    local programs folder as=() port
    programs=$(pg_config --bindir) || return 1
    port=$(free_port)
    [ -e "$work/server.pem" ] || certificates || return 1
    folder=$(mktemp -d /tmp/sluice-postgres.XXXXXX) # $work may be accessible only to root
    cp "$work/server.key" "$work/server.pem" "$folder"
    echo 'open sesame' >"$folder/password"
    if [ "$(id -u)" -eq 0 ]; then # PostgreSQL refuses to run as root
        as=(setpriv --reuid postgres --regid postgres --clear-groups)
        chown -R postgres: "$folder"
    fi
    (
        cd "$folder" || exit
        "${as[@]}" "$programs/initdb" -D data -U postgres -E UTF8 --locale C -A scram-sha-256 --pwfile password -N >/dev/null &&
            "${as[@]}" "$programs/postgres" -D data -k "$folder" -p "$port" -c listen_addresses=127.0.0.1 -c fsync=off \
                -c ssl=on -c "ssl_cert_file=$folder/server.pem" -c "ssl_key_file=$folder/server.key" \
                -c "wal_level=${postgres_wal_level:-replica}" "$@"
        rm -rf "$folder"
    ) >"$work/postgres.log" 2>&1 &
    local starter=$!
    export PGPASSWORD='open sesame' STORE_POSTGRES=127.0.0.1:$port/postgres
    until "$programs/pg_isready" -q -h 127.0.0.1 -p "$port"; do
        kill -0 "$starter" || { cat "$work/postgres.log"; return 1; }
        sleep 0.1
    done
    # the directory is deleted when the server exits
    started_pids+=("$(head -n 1 "$folder/data/postmaster.pid")")
}

# stories NAME: runs a test program from this directory
stories() {
    local status=0
    timeout -k 5 300 "$build/stores/$1" >"$work/said" 2>&1 </dev/null || status=$?
    cat "$work/said"
    check "$1: all stories end well" [ "$status" -eq 0 ]
}

# strict_store_start [CERTIFICATE KEY]: starts strict_store.py on $store_port, with $work/requests
# as its log.
strict_store_start() {
    store_port=$(free_port)
    touch "$work/requests"
    /usr/bin/python3 "$stores/strict_store.py" "$store_port" "$work/requests" "$@" \
        >"$work/store.log" 2>&1 &
    started_pids+=($!)
    until_ok 10 bash -c "exec 3<>/dev/tcp/127.0.0.1/$store_port" 2>/dev/null
}

# mocks_start: starts mock_s3.py (STORE_S3, with $work/s3.requests as its log) and
# mock_credentials.py (STORE_CREDENTIALS). Replaces the caller's AWS variables, so that the
# credential chain can reach nothing but these mocks.
mocks_start() {
    unset "${!AWS_@}"
    STORE_S3=http://127.0.0.1:$(free_port)
    /usr/bin/python3 "$stores/mock_s3.py" "${STORE_S3##*:}" "$work/s3.requests" \
        >"$work/s3.log" 2>&1 &
    started_pids+=($!)
    until_ok 10 curl -s -o /dev/null "$STORE_S3" || return 1
    STORE_CREDENTIALS=http://127.0.0.1:$(free_port)
    /usr/bin/python3 "$stores/mock_credentials.py" "${STORE_CREDENTIALS##*:}" \
        >"$work/credentials.log" 2>&1 &
    started_pids+=($!)
    export STORE_S3 STORE_CREDENTIALS AWS_ENDPOINT_URL_STS=$STORE_CREDENTIALS/sts \
        AWS_EC2_METADATA_SERVICE_ENDPOINT=$STORE_CREDENTIALS/machine \
        AWS_CONFIG_FILE=$work/no-config AWS_SHARED_CREDENTIALS_FILE=$work/no-credentials
    until_ok 10 curl -s -o /dev/null "$STORE_CREDENTIALS"
}

. "$stores/seaweedfs.bash"
