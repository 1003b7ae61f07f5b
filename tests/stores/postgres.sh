#!/bin/bash
# Deliveries to a real PostgreSQL.
. "$(dirname "${BASH_SOURCE[0]}")/stores.bash"

must "PostgreSQL runs" postgres_start
stories postgres
stories postgres_rows
stories postgres_changes
stories postgres_mirror
stories postgres_copy
