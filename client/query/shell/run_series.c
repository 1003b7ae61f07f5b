/* run_series.c: see run_series.h. */
#include "client/query/shell/run_series.h"

#include <stdio.h>
#include <unistd.h>

static void wait_for_request(const struct series_request *r)
{
    if (r->notice != NULL) {
        fprintf(stderr, "sluice sql: %s\n", r->notice);
    }
    usleep(r->delay_ms * 1000);
}

int streams_run_series(struct streams *streams, struct request_series *s)
{
    struct sluice *handle;
    int code = streams_acquire_connection(streams, &handle);
    if (code != 0) {
        return code;
    }
    request_series_run(s, handle, wait_for_request);
    streams_release_connection(streams, handle);
    return 0;
}
