#!/bin/bash
# The last release's jobs with unknown roles, and its connections without an sslmode, keep working
# while the feature level is held. `cluster check` lists them, and they stop at level 19.
release=last
network=own
. "$(dirname "${BASH_SOURCE[0]}")/released.bash"

must "the network is private" [ "${own_network:-}" = yes ]
ip address add 192.0.2.1 dev lo
export AWS_EC2_METADATA_DISABLED=true
dir=$work/cluster typo=arn:aws:iam::000000000000:role/typo
old_cluster_up() { cluster=$old_cluster cluster_up "$dir" --nodes 1 --workers 0; }
must "a node of the release starts" old_cluster_up

# This database declines TLS, requests the password in clear, and records it.
/usr/bin/python3 -u - >"$work/passwords" <<'END' &
import socket
server = socket.create_server(("192.0.2.1", 5432))
while True:
    with server.accept()[0] as peer:
        try:
            while len(peer.recv(4096)) == 8:
                peer.sendall(b"N")
            peer.sendall(b"R\0\0\0\x08\0\0\0\x03")
            print(peer.recv(4096))
        except OSError:
            pass
END
started_pids+=($!)
connect() { # PROGRAM CHANGE NAME ADDRESS
    local kind=()
    [ "$2" = update ] || kind=(--kind postgres)
    SLUICE_SECRET=secret-of-$3 "$1" connection "$2" "$3" "${kind[@]}" --user u --address "$4"
}
reveals() { # NAME: a test of the connection sends its password
    local before
    before=$(grep -ac "secret-of-$1" "$work/passwords")
    exits 1 "$sluice" connection test "$1" &&
        [ "$(grep -ac "secret-of-$1" "$work/passwords")" -gt "$before" ]
}
withholds() { ! reveals "$1" && says 'does not support SSL'; }
notices() {
    "$sluice" -o json cluster check | grep -oP '(Job|Connection) \K[^ ]+(?= of account)' | xargs
}
shows() { exits 0 "$sluice" delivery describe "$1" && says "$2"; }

did connect "$old/sluice" create remote 192.0.2.1:5432/d
did connect "$old/sluice" create fixed 192.0.2.1:5432/d
did connect "$old/sluice" create local 127.0.0.1:5432/d
did "$old/sluice" connection create web --kind http --address http://127.0.0.1:9
for name in fixed typo; do
    did "$old/sluice" delivery create $name --to http --role $typo
done
did "$old/sluice" delivery create plain --to http
did "$old/sluice" cluster hold
did "$old_cluster" stop 1 --dir "$dir"
did "$cluster" start 1 --dir "$dir"
"$new/sluice-worker" --endpoints "$SLUICE_ENDPOINTS" --ca "$SLUICE_CA" --cert "$SLUICE_CERT" \
    --key "$SLUICE_KEY" --metrics '' --functions off >"$work/worker.log" 2>&1 &
started_pids+=($!)

check "the check lists what will stop" \
    until_prints 20 'delivery:fixed delivery:typo fixed remote' notices
check "a stored job still runs" until_ok 30 shows typo '^state +running'
check "and can be updated" exits 0 "$sluice" delivery update typo --every 9s
check "a stored connection still works" reveals remote
check "a new job is refused" exits 1 "$sluice" delivery create new --to http --role $typo
check "a new connection needs an sslmode" exits 1 connect "$sluice" create new 192.0.2.1:5432/d
check "as its message advises" says 'sslmode=disable'
did "$sluice" delivery update fixed --role none
did connect "$sluice" update fixed '192.0.2.1:5432/d?sslmode=disable'
check "the remedies end the notices" until_prints 10 'delivery:typo remote' notices

did "$sluice" cluster release
check "the job stops" until_ok 30 shows typo 'stuck: .*not as its role'
check "its other updates are refused" exits 1 "$sluice" delivery update typo --every 8s
check "the other jobs run" shows fixed '^state +running'
did "$sluice" role create typo --for delivery
did "$sluice" delivery update typo --role typo
check "the job continues with a role" until_ok 60 shows typo '^state +running'
check "the stored connection requires TLS" withholds remote
did connect "$sluice" create new 192.0.2.1:5432/d
check "and so does a new one" withholds new
check "an explicit choice is kept" reveals fixed
