/* run_series.h: runs a check of client/common on one of the shell's connections. */
#ifndef SLUICE_QUERY_RUN_SERIES_H
#define SLUICE_QUERY_RUN_SERIES_H

#include "client/common/request_series.h"
#include "client/query/shell/streams.h"

/* Sends all requests, and prints their notices. Returns 0, or why there is no connection. */
int streams_run_series(struct streams *streams, struct request_series *s);

#endif
