#!/bin/bash
# Downloads that end up in the product have pinned checksums, and sluice-query refuses a DuckDB of
# an unsupported version. Needs no network: npm is a stub, and pip installs from a directory.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
build=${SLUICE_BUILD:-$root/build}
source_tree=$(sed -n 's/^CMAKE_HOME_DIRECTORY:INTERNAL=//p' "$build/CMakeCache.txt")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
. "$root/tests/script/checks.bash"

# ---- DuckDB's checksum ---------------------------------------------------------------------------
mkdir -p "$work/stubs" "$work/archive/package"
echo 'another library' >"$work/archive/package/libduckdb.so"
printf '#!/bin/sh\ntar czf fetched.tgz -C "%s" package\n' "$work/archive" >"$work/stubs/npm"
printf '#!/bin/sh\necho "$MACHINE"\n' >"$work/stubs/uname"
chmod +x "$work/stubs"/*
fetch() { MACHINE=$1 PATH=$work/stubs:$PATH "$source_tree/client/query/library" "$2"; }
for machine in x86_64 aarch64; do
    status "$machine: a different library is refused" 1 fetch $machine "$work/$machine"
    told "$machine: the cause is named" 'checksum mismatch: .* expected [0-9a-f]\{64\}'
    same "$machine: nothing is left" "" "$(ls -A "$work/$machine")"
done
mkdir "$work/cached"
echo 'changed after the download' >"$work/cached/libduckdb.so"
sed -n 's/^version=//p' "$source_tree/client/query/library" >"$work/cached/.duckdb"
status "a cached library is verified, too" 1 fetch x86_64 "$work/cached"
same "and removed" "" "$(ls -A "$work/cached")"

# ---- DuckDB's version ----------------------------------------------------------------------------
load() { # VERSION: loads a library that has nothing but this version
    echo "const char *duckdb_library_version(void) { return \"$1\"; }" |
        cc -shared -fPIC -x c -o "$work/version.so" - &&
        SLUICE_DUCKDB=$work/version.so "$build/sluice-query" plan </dev/null
}
for version in v1.4.9 v1.5.5 v1.6.0 v1.50.6 v2.5.6 v1.5.7-dev12 v1.5. ''; do
    status "DuckDB '$version' is refused" 2 load "$version"
    told "by its version" "unsupported DuckDB version $version in $work/version.so: .*v1.5.6"
done
for version in v1.5.6 v1.5.10; do
    status "the stub of $version is refused" 2 load $version
    told "but not by its version" 'lacks duckdb_'
done

# ---- the runtime clients of functions ------------------------------------------------------------
pins=$source_tree/client/worker/functions/runtimes
same "each npm package has a checksum" true "$(jq '.packages | del(.[""]) |
    length > 0 and all(.[]; .integrity | startswith("sha512-"))' "$pins/package-lock.json")"
mkdir "$work/wheels"
/usr/bin/python3 - "$work/wheels" "$pins/requirements.txt" <<'END'
import re, sys, zipfile
for name, version in re.findall(r"(\w+)==(\S+)", open(sys.argv[2]).read()):
    info = f"{name}-{version}.dist-info"
    with zipfile.ZipFile(f"{sys.argv[1]}/{name}-{version}-py3-none-any.whl", "w") as wheel:
        wheel.writestr(f"{info}/METADATA",
                       f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr(f"{info}/RECORD", "")
END
status "different wheels are refused" 1 env PIP_NO_INDEX=1 PIP_FIND_LINKS="$work/wheels" \
    "$build/sluice-runtime" python "$work/runtimes"
told "by their checksums" 'DO NOT MATCH THE HASHES'
same "no runtime is left" "" "$(ls -A "$work/runtimes")"
checked downloads
