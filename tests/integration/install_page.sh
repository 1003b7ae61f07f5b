#!/bin/bash
# Runs the commands of "A cluster of three machines" in install.md. Each machine has its own
# network, host name, /etc and /var/lib, and resolves its own name to 127.0.1.1, as Debian does.
# install_machine stands in for apt, systemctl, ssh and scp; packages.sh tests the real package.
if [ "${1:-}" != inside ]; then
    unshare --net --mount --uts true || { echo "skipped: namespaces are forbidden"; exit 77; }
    exec unshare --net --mount "$0" inside
fi
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"

# code_block N: prints the Nth block of the section.
code_block() {
    awk -v wanted="$1" '/^## / { inside = $0 == "## A cluster of three machines" }
        inside && /^```/ { fences++; next }
        inside && fences == 2 * wanted - 1' "$repo/deploy/manual/install/install.md"
}
# commands N: prints that block's commands, without their prompts and output.
commands() {
    if code_block "$1" | grep -q '^\$ '; then
        code_block "$1" | sed -n 's/^\$ //p'
    else
        code_block "$1"
    fi
}
on() { exits 0 /run/bin/ssh "root@$1.example" "$2"; } # MACHINE COMMANDS
has_line() { grep -qF -- "$2" "$work/$1/log"; } # MACHINE TEXT

mount -t tmpfs none /run
mkdir /run/bin /run/build /run/machines
mount --bind "$build" /run/build
for program in apt systemctl ssh scp; do
    ln -s "$repo/tests/integration/install_machine" /run/bin/$program
done
export PATH=/run/bin:/run/build:$PATH INSTALL_WORK=$work
ip link add bridge type bridge
ip link set bridge up
machines=("" a b c)
for n in 1 2 3; do
    name=${machines[n]} etc=$work/${machines[n]}/etc
    mkdir -p "$etc" "$work/$name"/{lib,home}
    chmod 755 "$etc" "$work/$name/lib"
    cp -a /etc/{alternatives,ld.so.cache} "$etc"
    printf 'root:x:0:0::/:/bin/bash\nsluice:x:570:570::/:/bin/false\n' >"$etc/passwd"
    printf '%s: files\n' hosts passwd group >"$etc/nsswitch.conf"
    printf '127.0.0.1 localhost\n10.0.0.1 a.example a\n10.0.0.2 b.example b\n10.0.0.3 c.example c\n' |
        sed "s/^10.0.0.$n /127.0.1.1 /" >"$etc/hosts"
    # The machine's first process ends all others when it is killed.
    # shellcheck disable=SC2016 # the inner shell expands them
    unshare --net --mount --uts --pid --fork --kill-child bash -ec '
        read -r pid _ </proc/self/stat
        echo "$0" >/proc/sys/kernel/hostname
        mount --bind "$1/lib" /var/lib
        mount --bind "$1/etc" /etc
        echo "$pid" >"/run/machines/$0.example"
        while :; do sleep 3600 & wait; done' "$name" "$work/$name" &
    started_pids+=($!)
    disown
    must "$name.example boots" until_ok 5 test -s "/run/machines/$name.example"
    ip link add "to-$name" type veth peer name eth0 netns "$(cat "/run/machines/$name.example")"
    ip link set "to-$name" master bridge up
    must "and has a network" on "$name" \
        "ip link set lo up; ip address add 10.0.0.$n/24 dev eth0; ip link set eth0 up"
done

for name in a b c; do
    must "step 1 on $name.example" on $name "$(commands 1)"
done
must "step 2" on a "$(commands 2)"
must "step 3" on a "$(commands 3)"
for n in 1 2 3; do
    code_block 4 | sed "s/^node-id = 1/node-id = $n/; s/node-1/node-$n/; s/10.0.0.1:/10.0.0.$n:/" \
        >"$work/${machines[n]}/etc/sluice/sluice.conf"
    must "step 5 on node $n" on "${machines[n]}" 'systemctl start sluice'
done
for name in a b c; do
    must "$name.example becomes ready" until_ok 20 has_line $name 'is ready'
done
check "the check of step 5" on a "$(commands 5)"
for n in 1 2 3; do
    check "lists node $n" says "^$n +alive +${machines[n]}.example:4570"
done
check "and reads its record" says '^hello$'

# Every port answers to the machine's own name, on each machine.
environment=$(commands 5 | grep ^export)
for name in b c; do
    cp -r "$work/a/home/certs" "$work/$name/home"
done
for name in a b c; do
    check "$name.example: the native protocol" on $name "$environment
        sluice --endpoint $name.example stream list"
    check "$name.example: the health check" on $name \
        "sluice health https://$name.example:4571 --ca certs/ca.pem"
    check "$name.example: Kinesis" on $name \
        "curl -sS --noproxy '*' --cacert certs/ca.pem https://$name.example:4567"
done
check "a client on a.example writes to all leaders" on a "$environment
    seq 100 | sluice put orders"
check "no other address is opened" on a 'ss -Hltn'
check "besides the configured one and that of the name" \
    [ "$(awk '{ print $4 }' "$work/out" | cut -d: -f1 | sort -u | xargs)" = '10.0.0.1 127.0.1.1' ]

# start_single NAME FLAG...: starts a further node on c.example, which is in no cluster.
start_single() {
    on c "sluiced --data $1 --tls off --lanes 1 --admin '' --kinesis '' ${*:2} >>../log 2>&1 &"
}
start_single unlisted --listen 10.0.0.3:5570
check "a node that the setting cluster does not name uses the machine's name" \
    until_ok 10 on c 'sluice --endpoint c.example:5570 stream list'
start_single local --listen c.example:6570
check "a name that leads only to loopback is reported" \
    until_ok 10 has_line c 'other machines cannot connect to c.example'
start_single second --listen 10.0.0.3:6570
check "a loopback port that is in use is reported" \
    until_ok 10 has_line c 'cannot also listen on 127.0.1.1:6570'
check "but does not stop the node" until_ok 10 on c 'sluice --endpoint 10.0.0.3:6570 stream list'
