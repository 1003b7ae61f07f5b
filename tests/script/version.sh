#!/bin/bash
# The programs, the packages and the Helm chart have the version in proto/version.h, and a build
# with unreleased changes does not have the version of a release.
set -u
root=$(cd "$(dirname "$0")/../.." && pwd)
build=${SLUICE_BUILD:-$root/build}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
. "$root/tests/script/checks.bash"

version=$(sed -n 's/^#define SLUICE_VERSION "\(.*\)"$/\1/p' "$root/proto/version.h")
for program in sluiced sluice sluice-worker sluice-agent; do
    same "$program" "$program $version" "$("$build/$program" --version)"
done
same "the chart" "version: $version appVersion: \"$version\"" \
    "$(grep -E '^(version|appVersion):' "$root/deploy/kubernetes/Chart.yaml" | paste -sd ' ')"
same "pkg-config" "Version: ${version/-/\~}" "$(grep ^Version: "$build/client/sluice.pc")"
status "find_package()" 0 \
    grep -qx "set(PACKAGE_VERSION \"$version\")" "$build/client/sluice-config-version.cmake"

package=$(sed -n '1s/^sluice (\(.*\)).*/\1/p' "$build/deploy/debian/changelog")
same "the Debian packages" "${version/-/\~}" "${package%+*}"
if [[ $version == *-dev ]]; then
    released=$(grep -m 1 -oP '^## \K[0-9.]+' "$root/deploy/CHANGELOG.md")
    status "they replace every build of the last release" 0 \
        dpkg --compare-versions "$package" gt "$released+99991231235959.f"
    status "the next release replaces them" 0 dpkg --compare-versions "$package" lt "${version%-*}"
else
    same "a release has no unreleased changes" "## $version" \
        "$(grep -m 1 -oE '^(## [0-9.]+|- )' "$root/deploy/CHANGELOG.md" | grep .)"
fi
checked version
