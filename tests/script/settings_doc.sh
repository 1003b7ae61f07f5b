#!/bin/bash
# deploy/sluice.conf has exactly the settings that `sluiced --help` lists, with these defaults, and the Helm chart knows the names of all settings.
# (manual.sh looks at deploy/manual/reference/settings.md.)
# Usage: settings_doc.sh [PATH OF sluiced]
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
sluiced=${1:-${SLUICE_BUILD:-$root/build}/sluiced}
conf=$root/deploy/sluice.conf
. "$root/tests/script/checks.bash"

# Lines "name<TAB>type<TAB>default" of the help; sizes in the largest unit that leaves no rest.
settings()
{
    "$sluiced" --help | perl -ne '
        next unless /^  --([a-z-]+) (TEXT|NUMBER|SIZE|true\|false) \(default: (.*)\)$/;
        my ($name, $type, $default) = ($1, $2, $3);
        $default = "" if $default eq "none";
        if ($type eq "SIZE") {
            for my $unit (["GiB", 1 << 30], ["MiB", 1 << 20], ["KiB", 1 << 10]) {
                if ($default > 0 && $default % $unit->[1] == 0) { $default = $default / $unit->[1] . $unit->[0]; last }
            }
        }
        print join("\t", $name, $type, $default), "\n"'
}

list=$(settings)
[ "$(wc -l <<<"$list")" -ge 30 ] || fail "--help lists only $(wc -l <<<"$list") settings"
# Every line of the help that looks like a flag was understood.
[ "$("$sluiced" --help | sed -n '/^Settings:/,$p' | grep -cE '^  --[a-z]')" -eq "$(wc -l <<<"$list")" ] || fail "a line of --help has another form than expected"

# name = default in the configuration: as a remark, or set (the data folder, which the systemd unit wants elsewhere).
expected=$(awk -F '\t' '$1 != "data" { printf "#%s =%s\n", $1, $3 == "" ? "" : " " $3 }' <<<"$list" | sort)
found=$(grep -E '^#?[a-z][a-z-]* =' "$conf" | grep -v '^data =' | sort)
diff <(echo "$found") <(echo "$expected") || fail "deploy/sluice.conf has other settings or defaults than the program"
grep -q '^data = /var/lib/sluice$' "$conf" || fail "deploy/sluice.conf does not set the data folder of the systemd unit"

# A node takes the file as it is: what it refuses here is the flag.
said=$(unset "${!SLUICE_@}" && "$sluiced" --config "$conf" --replicas 0 2>&1)
grep -q 'setting replicas: 0 is not' <<<"$said" || fail "deploy/sluice.conf is not taken: $said"

# The chart takes every setting but those that it sets itself, and a configuration file's path. What it does not know is refused as misspelt.
schema=$root/deploy/kubernetes/values.schema.json
chart_takes() { jq -r "$1.properties | keys[]" "$schema" | sort; }
names() { "$1" --help | sed -n '/^Settings:/,$s/^  --\([a-z0-9-]*\) .*/\1/p'; }
own='node-id|data|listen|kinesis|kafka|kafka-advertise|admin|cluster|join|zone|tls|auth|tls-cert|tls-key|tls-ca|tls-clients-ca'
diff <(chart_takes .properties.settings) <({ names "$sluiced" | grep -vxE "$own"; echo config; } | sort) || fail "values.schema.json has other settings of nodes (<) than sluiced (>)"
diff <(chart_takes .properties.worker.properties.settings) <(names "${sluiced%/*}/sluice-worker" | sort) || fail "values.schema.json has other settings of workers (<) than sluice-worker (>)"

[ "$failed" = 0 ] && echo "settings: $(wc -l <<<"$list"), as documented"
exit "$failed"
