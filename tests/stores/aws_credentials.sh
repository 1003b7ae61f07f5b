#!/bin/bash
# The standard credential chain, against mocks of its services.
network=own
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "the mocks run" mocks_start
cd "$work" || exit
stories aws_credentials
