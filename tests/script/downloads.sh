#!/bin/bash
# Downloads that end up in the product have pinned checksums, and sluice-query refuses a DuckDB of
# an unsupported version. Needs no network: the npm registry and pip's are directories.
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
version=$(sed -n 's/^set(SLUICE_PIN_duckdb \(.*\))$/\1/p' "$root/deploy/cmake/downloads.cmake")
for package in node-bindings-linux-{x64,arm64}; do
    mkdir -p "$work/registry/@duckdb/$package/-"
    tar czf "$work/registry/@duckdb/$package/-/$package-$version.tgz" -C "$work/archive" package
done
export NPM_CONFIG_REGISTRY=file://$work/registry/ SLUICE_DOWNLOADS=$work/downloads
printf '#!/bin/sh\necho "$MACHINE"\n' >"$work/stubs/uname"
chmod +x "$work/stubs"/*
fetch() { MACHINE=$1 PATH=$work/stubs:$PATH "$source_tree/client/query/library" "$2"; }
for machine in x86_64 aarch64; do
    status "$machine: a different library is refused" 1 fetch $machine "$work/$machine"
    told "$machine: the cause is named" 'checksum mismatch: .* expected [0-9a-f]\{64\}'
    same "$machine: nothing is left" "" "$(find "$work/$machine" "$work/downloads" -mindepth 1)"
done
mkdir "$work/cached"
echo 'changed after the download' >"$work/cached/libduckdb.so"
echo "$version" >"$work/cached/.duckdb"
status "a cached library is verified, too" 1 fetch x86_64 "$work/cached"
same "and removed" "" "$(ls -A "$work/cached")"

# A copy of the scripts that pins the test's library.
mkdir -p "$work/tree/client/query" "$work/tree/deploy/cmake"
cp "$source_tree"/client/query/library{,.cmake} "$work/tree/client/query"
sha256=$(sha256sum <"$work/archive/package/libduckdb.so" | cut -d' ' -f1)
sed "s/\(PIN_duckdb_x86_64\) .*/\1 $sha256)/" "$source_tree/deploy/cmake/downloads.cmake" \
    >"$work/tree/deploy/cmake/downloads.cmake"
source_tree=$work/tree status "the pinned library is downloaded" 0 fetch x86_64 "$work/first"
same "and its path is printed" "another library" "$(cat "$(cat "$work/out")")"
same "with its version" "$version" "$(cat "$work/first/.duckdb")"
rm -r "$work/registry"
source_tree=$work/tree status "once for all builds" 0 fetch x86_64 "$work/second"
status "a registry without the package is an error" 1 fetch aarch64 "$work/third"
told "with remedies" "NPM_CONFIG_REGISTRY, or put libduckdb_${version}_arm64.so into $work/down"
unset NPM_CONFIG_REGISTRY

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
