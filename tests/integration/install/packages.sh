#!/bin/bash
# Installs, upgrades, removes and purges the Debian packages in a fresh Debian 12, as an
# administrator would. Data, settings and linked programs survive the upgrade, purge reports what it
# deletes, and lintian finds no errors. A new installation is closed, and keeps its secrets apart
# from its data; an upgrade, a reinstallation and a moved disk change no vault.
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"
quiet() { "$@" >"$work/said" 2>&1 || { tail -n 20 "$work/said"; return 1; }; }

must "the packages are built" quiet cmake --build "$build" --target deb
mapfile -t debs < <(ls "$build"/deb/*.deb)
mapfile -t packages < <(printf '%s\n' "${debs[@]##*/}" | cut -d_ -f1)
soname=$(patchelf --print-soname "$build/client/libsluice.so")
library=${soname/.so./}
check "there are six" [ "$(printf '%s\n' "${debs[@]##*/}" | cut -d_ -f1 | sort | paste -sd ' ')" = "libsluice-dev $library sluice sluice-agent sluice-query sluice-worker" ]
LC_ALL=C.UTF-8 lintian --allow-root --fail-on error "${debs[@]}" >"$work/lintian" 2>&1 &
lintian=$!
started_pids+=("$lintian")

debian=$work/debian
depends=$(for deb in "${debs[@]}"; do dpkg-deb -f "$deb" Depends; done | tr ',' '\n' | sed 's/^ *//; s/[ |(].*//' | grep -v '^libsluice' | sort -u)
status=0
# shellcheck disable=SC2086 # words
said=$("$repo/tests/integration/install/debian" "$debian" $depends) || status=$?
if [ $status = 77 ]; then
    wait $lintian || true
    say "$said"
    trap - EXIT
    rm -rf "$work"
    exit 77
fi
must "a fresh Debian 12 with what the packages depend on" [ $status = 0 ]

# inside COMMAND...: runs the command in the Debian root. Separate PID and network namespaces
# isolate it and leave no process running.
inside() {
    unshare --mount --net --pid --fork --kill-child bash -c 'ip link set lo up; mount -t proc proc "$0/proc"; exec chroot "$0" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C DEBIAN_FRONTEND=noninteractive "$@"' "$debian" "$@"
}
# There is no systemd, so run the service's command line as the service's user.
start=$(sed -n 's/^ExecStart=//p' "$repo/deploy/sluice.service")
node() { # COMMAND: runs it while a node is up
    inside bash -c ": >/tmp/log; runuser -u sluice -- $start 2>/tmp/log & node=\$!
        for i in \$(seq 200); do grep -q 'is ready' /tmp/log && break; sleep 0.1; done
        $1
        status=\$?; kill \$node; wait \$node; [ \$status = 0 ] || tail -n 5 /tmp/log; exit \$status"
}

# ---- an older version ----------------------------------------------------------------------------
# As in the releases, its library has another soname and is in the package `libsluice`. Like those
# before 0.7.0, it creates no secrets.
old_soname=libsluice.so.0.00000000
mkdir "$debian/old" "$debian/new"
cp "${debs[@]}" "$debian/new/"
for deb in "${debs[@]}"; do
    dpkg-deb -R "$deb" "$work/unpacked"
    sed -i -E 's/^Version: .*/Version: 0.0.9/; s/libsluice[^ ]* \(= [^)]*\)/libsluice (= 0.0.9)/; s/sluice-query \(<< [^)]*\)/sluice-query (<< 0.0.9)/' "$work/unpacked/DEBIAN/control"
    file=$(find "$work/unpacked" -name "$soname")
    if [ -n "$file" ]; then
        patchelf --set-soname $old_soname --output "${file%/*}/$old_soname" "$file"
        rm -r "$file" "$work/unpacked/usr/share" "$work/unpacked/DEBIAN/md5sums"
        sed -i 's/^Package: .*/Package: libsluice/' "$work/unpacked/DEBIAN/control"
    fi
    find "$work/unpacked" -name libsluice.so -exec ln -sf $old_soname {} ';'
    [ ! -e "$work/unpacked/DEBIAN/postinst" ] ||
        sed -i '/create-secrets/d' "$work/unpacked/DEBIAN/postinst"
    dpkg-deb -Znone -b "$work/unpacked" "$debian/old/" >/dev/null
    rm -r "$work/unpacked"
done
must "installed" quiet inside sh -c 'apt-get install -y /old/*.deb'
check "without a complaint" bash -c '! grep -iE "error|warning|fail" "$1"' sh "$work/said"
check "the user has the data folder for himself" [ "$(inside stat -c '%U %a' /var/lib/sluice)" = "sluice 700" ]
check "the service is enabled" [ -L "$debian/etc/systemd/system/multi-user.target.wants/sluice.service" ]
check "the agent reads its configuration" inside sh -c 'echo "{\"files\": {\"/a\": \"b\"}}" >/tmp/agent.json && sluice-agent --check /tmp/agent.json'
check "the node serves with the settings that came with it" node 'sluice stream create orders --shards 2 && seq 1000 | sluice put orders'

# A program that references every function in the headers, linked with the shared library.
# env_points.h is only for fault injection tests.
usr=$debian/usr
includes=$(cd "$usr/include/sluice" && printf '#include "%s"\n' client/sluice.h storage/env_uv.h storage/env_tls.h)
cc -I"$usr/include/sluice" -aux-info "$work/functions" -fsyntax-only -x c - <<<"$includes"
grep -F "$usr/include" "$work/functions" | grep -vE 'static|env_points.h' | grep -oE '[a-z0-9_]+ \(' | tr -d ' (' | sort -u >"$work/names"
check "the headers declare functions" [ "$(wc -l <"$work/names")" -gt 80 ]
{
    echo "$includes"
    echo '#include <stdio.h>'
    sed 's/.*/extern char all_&[] __asm__("&");/' "$work/names"
    echo 'int main(void) { const char *all[] = {'
    sed 's/.*/all_&,/' "$work/names"
    echo '}; return puts(sluice_error_name(0)) < 0 || all[0] == NULL; }'
} >"$work/all.c"
link_program() { # NAME
    quiet cc -I"$usr/include/sluice" "$work/all.c" -o "$debian/$1" -L"$usr/lib" \
        -Wl,-rpath-link,"$usr/lib/$(cc -print-multiarch)" -lsluice
}
needs() { patchelf --print-needed "$debian/$1" | grep -x "$2" >/dev/null; } # PROGRAM SONAME
must "the shared library has all of them" link_program all
check "the program needs the old library" needs all $old_soname
check "the program finds it" [ "$(inside /all)" = OK ]
echo 'replace-after-s = 77' >>"$debian/etc/sluice/sluice.conf"

# ---- upgrade, remove, purge ----------------------------------------------------------------------
cp -a "$debian/var/lib/sluice" "$debian/old-disk"
must "upgraded, without a question" quiet inside sh -c 'apt-get install -y /new/*.deb </dev/null'
check "all of them" [ "$(inside dpkg-query -W -f '${Version}\n' "${packages[@]}" | sort -u)" = "$(dpkg-deb -f "${debs[0]}" Version)" ]
check "the program that was linked before still runs" [ "$(inside /all)" = OK ]
must "it is linked again" link_program relinked
check "to the new library" needs relinked "$soname"
check "and runs" [ "$(inside /relinked)" = OK ]
must "the old library is removed" quiet inside apt-get purge -y libsluice
check "which leaves the new one" [ "$(inside /relinked)" = OK ]
check "the settings are as they were changed" grep -qx 'replace-after-s = 77' "$debian/etc/sluice/sluice.conf"
check "every record is there" node '[ "$(sluice get orders | sort -n | sha256sum)" = "$(seq 1000 | sha256sum)" ]'
as_nobody='runuser -u nobody -- sluice'
check "the node stays open" node "$as_nobody stream describe orders >/dev/null"
check "and keeps its vault" cmp -s "$debian/old-disk/vault" "$debian/var/lib/sluice/vault"
check "no secret was created" [ "$(ls "$debian/etc/sluice")" = sluice.conf ]
must "removed" quiet inside apt-get remove -y "${packages[@]}"
check "the program is gone" [ ! -e "$debian/usr/bin/sluiced" ]
check "data and settings are not" [ -e "$debian/etc/sluice/sluice.conf" -a -e "$debian/var/lib/sluice/identity" ]
touch "$debian/etc/sluice/node-1.key"
must "purged" quiet inside dpkg --purge "${packages[@]}"
check "it says what it deletes" grep -q 'Deleting /var/lib/sluice: the records and keys of this node' "$work/said"
check "and what it does not" grep -qx 'Not deleted, as the package did not bring it: /etc/sluice/node-1.key' "$work/said"
check "data and settings are gone" [ ! -e "$debian/var/lib/sluice" -a ! -e "$debian/etc/sluice/sluice.conf" ]
check "nothing else of it is left" [ -z "$(find "$debian/usr" "$debian/etc" "$debian/var/lib/systemd" -name '*sluice*' ! -path "$debian/etc/sluice")" ]

# ---- a new installation --------------------------------------------------------------------------
data=$debian/var/lib/sluice secrets=$debian/etc/sluice/secrets
install_new() {
    quiet inside bash -c 'apt-get install -y /new/sluice_* /new/sluice-{worker,agent}_* </dev/null'
}
purge() { quiet inside dpkg --purge sluice sluice-worker sluice-agent; }
has_records() { node '[ "$(sluice get orders | sort -n)" = "$(seq 100)" ]'; }
is_closed() { node "! $as_nobody get orders 2>/tmp/refusal && grep -q 'with sudo' /tmp/refusal"; }
is_refused() { exits 2 inside runuser -u sluice -- timeout 60 sh -c "$start" && says "$1"; }
attach() { rm -rf "$data" && cp -a "$debian/$1" "$data"; } # DISK
restore_secrets() {
    sed -n '/^rm -rf .etc.sluice.secrets/,/^systemctl/p' "$repo/deploy/manual/install/install.md" |
        grep -v ^systemctl | inside bash -e
}
# prepare SERVICE: prints the command that systemd runs before it starts the service.
prepare() {
    sed -n "s/%p/$1/; s/^ExecStartPre=-+//p" "$usr/lib/systemd/system/$1.service.d/local-node.conf"
}

must "a new installation" install_new
check "names its secrets for the backup" grep -q 'Back up /etc/sluice/secrets' "$work/said"
check "root uses the node" node 'sluice stream create orders && seq 100 | sluice put orders'
check "other users cannot" is_closed
check "the key is not sent to another address" node '! sluice --endpoint 127.1:4570 stream list'
check "nor given to a user's program" node "timeout 60 sluice consume a orders -- \
    sh -c 'env >/tmp/env; kill \$PPID'; [ -s /tmp/env ] && ! grep AWS_ /tmp/env"
for secret in "$(<"$secrets/passphrase")" "$(cut -d ' ' -f 2 "$secrets/administrator")"; do
    check "the data has no secret" exits 1 grep -rqF -- "$secret" "$data"
done
cp -a "$data" "$debian/copy"
# launcher: the start must fail
check "a copy of the data does not open" exits 2 inside timeout 60 sluiced --data /copy
check "because its vault is locked" says 'locked by passphrase'

: >"$debian/etc/sluice/worker.conf"
echo '{"files": {"/tmp/app.log": "logs"}, "checkpointFile": "/tmp/checkpoints",
    "flows": [{"filePattern": "/tmp/direct.log", "deliveryStream": "direct",
               "initialPosition": "START_OF_FILE"}]}' >"$debian/etc/sluice/agent.json"
cat >"$debian/services" <<END
set -e
sluice stream create logs
sluice connection create disk --kind files --address archive
sluice delivery create direct --to files:direct/ --every 1s
echo line | tee /tmp/app.log >/tmp/direct.log
$(prepare sluice-worker)
$(prepare sluice-agent)
runuser -u sluice-worker -- sluice-worker --config /etc/sluice/worker.conf --functions off \\
    --file-directory /tmp &
runuser -u sluice-agent -- sluice-agent --config /etc/sluice/agent.json &
timeout 120 sh -c 'until sluice get logs | grep line && grep -rs line /tmp/0*; do sleep 1; done'
END
check "the worker and the agent need no setup" quiet node 'bash /services'
for user in sluice-worker sluice-agent nobody; do
    inside runuser -u $user -- find /etc/sluice/secrets -type f -readable -printf '%f\n' \
        >"$work/read"
    check "$user reads no other secret" [ -z "$(grep -vxE "defaults.conf|$user" "$work/read")" ]
done
check "their keys read no records" node 'for name in sluice-worker sluice-agent; do
    read -r id secret </etc/sluice/secrets/$name
    AWS_ACCESS_KEY_ID=$id AWS_SECRET_ACCESS_KEY=$secret sluice get orders 2>&1
    done | grep -c "not authorized" | grep -qx 2'
mkdir "$debian/backup"
cp -a "$secrets" "$debian/backup"
check "a restart of the worker" node "$(prepare sluice-worker)"
check "keeps its key" diff -r "$secrets" "$debian/backup/secrets"
echo 'auth = off' >>"$debian/etc/sluice/sluice.conf"
check "the settings can open the node" node "$as_nobody stream describe orders >/dev/null"

# ---- reinstallations and moved disks -------------------------------------------------------------
cp -a "$data" "$debian/new-disk"
must "purged again" purge
check "which keeps the secrets" grep -q 'Not deleted: /etc/sluice/secrets' "$work/said"
must "installed again" install_new
check "with the same secrets" diff -r "$secrets" "$debian/backup/secrets"
attach new-disk
check "which open a disk that was not mounted" has_records
check "for root alone" is_closed

purge && rm -r "$secrets" && attach new-disk
must "installed on another machine, which has the disk" install_new
check "no secret is created for it" [ ! -e "$secrets" ]
check "the node names what is missing" is_refused "restore the node's secret"
must "the manual's commands restore it" restore_secrets
check "the records are there" has_records
check "and the node is closed" is_closed

purge && rm -r "$secrets"
must "installed on a machine that gets the disk later" install_new
attach new-disk
check "the node names the wrong passphrase" is_refused 'another passphrase: restore the original'
attach old-disk
check "it opens an older version's disk" node 'sluice get orders | grep -qx 1000'
check "without changing the vault" cmp -s "$debian/old-disk/vault" "$data/vault"
attach new-disk
must "the manual's commands replace the new secrets" restore_secrets
check "and the records are there" has_records

check "lintian finds no errors" wait $lintian
started_pids=()
cat "$work/lintian"
