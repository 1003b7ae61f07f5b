#!/bin/bash
# Tests the console's pipeline view, charts and stream statistics in a browser, against three nodes
# with running jobs, and again after one node has been killed.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/pipeline.bash"

pipeline_start 40 0

# A user who may list streams and jobs, but not describe jobs or read applications.
"$sluice" policy set lister - >/dev/null <<'END'
{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Resource": "*",
 "Action": ["kinesis:ListStreams", "firehose:ListDeliveryStreams"]}}
END
must "a user with few permissions" "$sluice" user create lister
"$sluice" policy attach lister --user lister >/dev/null
"$sluice" -o json user key create lister >"$work/lister"

check "the views in a browser" in_browser pipeline.mjs "$work/lister"
