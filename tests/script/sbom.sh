#!/bin/bash
# deploy/sbom: the fields that SPDX 2.3 demands, references that lead somewhere, and exactly the libraries that the loader shows.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
build=${SLUICE_BUILD:-$root/build}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
. "$root/tests/script/checks.bash"
holds() { # WHAT FILTER: true for the document
    jq -e "$2" "$work/sbom" >/dev/null || fail "$1"
}

"$root/deploy/sbom" "$build" >"$work/sbom" || exit 1
holds "the head" '.spdxVersion == "SPDX-2.3" and .dataLicense == "CC0-1.0" and .SPDXID == "SPDXRef-DOCUMENT" and (.name | length > 0) and (.documentNamespace | test("^https://[^#]+$"))'
holds "date and maker" '(.creationInfo.created | test("^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$")) and (.creationInfo.creators | length > 0)'
holds "each part has a name, a version, where it is from, and its licence" 'all(.packages[]; (.SPDXID | test("^SPDXRef-[A-Za-z0-9.-]+$")) and all(.name, .versionInfo, .downloadLocation, .licenseDeclared, .licenseConcluded, .copyrightText; length > 0))'
holds "no identifier comes twice" '[.packages[].SPDXID] | length == (unique | length)'
holds "each licence is known, or its text is there" '(["Apache-2.0", "BSD-3-Clause", "MIT", "LGPL-3.0-only WITH LGPL-3.0-linking-exception"] + [.hasExtractedLicensingInfos[] | select(.extractedText | length > 100).licenseId]) as $known | all(.packages[].licenseDeclared; IN($known[]))'
holds "relations lead to parts" '([.packages[].SPDXID] + [.SPDXID]) as $ids | all(.relationships[] | .spdxElementId, .relatedSpdxElement; IN($ids[]))'

# What the packages install; DuckDB's library is loaded without the loader's knowledge.
for program in sluiced sluice sluice-worker sluice-function sluice-query sluice-agent; do
    LC_ALL=C LD_LIBRARY_PATH=$build/openssl ldd "$build/$program" | awk '$1 !~ /^linux-vdso/ { n = split($1, part, "/"); print part[n] }' | sort >"$work/loaded"
    jq -r --arg id "SPDXRef-$program" '[.packages[] | {(.SPDXID): .name}] as $n | ($n | add) as $name | .relationships[] | select(.spdxElementId == $id and .relationshipType == "DYNAMIC_LINK").relatedSpdxElement | $name[.]' "$work/sbom" | grep -vx libduckdb.so | sort >"$work/listed"
    diff "$work/loaded" "$work/listed" || fail "the libraries of $program"
    [ "$(sha256sum <"$build/$program" | cut -d' ' -f1)" = "$(jq -r --arg name "$program" '.packages[] | select(.name == $name).checksums[0].checksumValue' "$work/sbom")" ] ||
        fail "the checksum of $program"
done

# A build with the archive's OpenSSL, a static libraft and DuckDB.
shipped=$work/shipped
mkdir -p "$shipped"/{openssl,libraft,duckdb}
ln -s "$(realpath "$build")"/{sluiced,sluice,sluice-{worker,function,query,agent},ipsec-mb} "$shipped"
cp "$(pkg-config --variable libdir libssl)"/lib{ssl,crypto}.so.3 "$shipped/openssl"
cp "$(pkg-config --variable libdir libuv)/libuv.so.1" "$shipped/duckdb/libduckdb.so"
echo '3.99.1-1~deb13u1' >"$shipped/openssl/version"
echo 0.15.0 >"$shipped/libraft/version"
echo 1.5.6-r.1 >"$shipped/duckdb/.duckdb"
"$root/deploy/sbom" "$shipped" >"$work/sbom" || exit 1
holds "the OpenSSL that is shipped" '[.packages[] | select(.name | test("^lib(ssl|crypto)[.]")).versionInfo] == ["3.99.1-1~deb13u1", "3.99.1-1~deb13u1"]'
holds "the libraries inside sluiced" '["SPDXRef-libraft", "SPDXRef-uplot"] - [.relationships[] | select(.spdxElementId == "SPDXRef-sluiced" and .relationshipType == "STATIC_LINK").relatedSpdxElement] == []'
holds "the libraries that DuckDB loads" 'any(.relationships[]; .spdxElementId == "SPDXRef-libduckdb.so")'

# Whatever is compiled in or downloaded has a notice.
for name in duckdb $(jq -r '.relationships[] | select(.relationshipType == "STATIC_LINK").relatedSpdxElement[8:]' "$work/sbom" | sort -u) \
    $(jq -r '.dependencies | keys[]' "$root/server/console/web/package.json"); do
    grep -qx "Files: $name/\*" "$root/deploy/debian/copyright" || fail "deploy/debian/copyright lacks $name"
done
"$root/deploy/licenses" "$work/licenses" "$(pkg-config --variable libdir libuv)/libuv.so.1" || exit 1
grep -q '^libuv.so.1 libuv1 [0-9]' "$work/licenses/README" || fail "a bundled library is not listed"
grep -q 'Joyent' "$work/licenses/libuv1" || fail "a bundled library has no notice"
exit "$failed"
