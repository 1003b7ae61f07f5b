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
holds "each licence is known, or its text is there" '(["Apache-2.0", "BSD-3-Clause", "MIT"] + [.hasExtractedLicensingInfos[] | select(.extractedText | length > 100).licenseId]) as $known | all(.packages[].licenseDeclared; IN($known[]))'
holds "relations lead to parts" '([.packages[].SPDXID] + [.SPDXID]) as $ids | all(.relationships[] | .spdxElementId, .relatedSpdxElement; IN($ids[]))'

# What the packages install; DuckDB's library is loaded without the loader's knowledge.
for program in sluiced sluice sluice-worker sluice-function sluice-query sluice-agent; do
    LC_ALL=C ldd "$build/$program" | awk '$1 !~ /^linux-vdso/ { n = split($1, part, "/"); print part[n] }' | sort >"$work/loaded"
    jq -r --arg id "SPDXRef-$program" '[.packages[] | {(.SPDXID): .name}] as $n | ($n | add) as $name | .relationships[] | select(.spdxElementId == $id and .relationshipType == "DYNAMIC_LINK").relatedSpdxElement | $name[.]' "$work/sbom" | grep -vx libduckdb.so | sort >"$work/listed"
    diff "$work/loaded" "$work/listed" || fail "the libraries of $program"
    [ "$(sha256sum <"$build/$program" | cut -d' ' -f1)" = "$(jq -r --arg name "$program" '.packages[] | select(.name == $name).checksums[0].checksumValue' "$work/sbom")" ] ||
        fail "the checksum of $program"
done
exit "$failed"
