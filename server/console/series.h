/* Sends the requests of a check (client/common/request_series.h) on behalf of a call's user. */
#ifndef SLUICE_CONSOLE_SERIES_H
#define SLUICE_CONSOLE_SERIES_H

#include "client/common/request_series.h"
#include "server/console/console_impl.h"

/* The owner zeroes it, and sets the first fields. */
struct series_run {
    struct console_call *call; /* which must have its client */
    struct request_series *series;
    bool skips_delays;
    /* Runs when the series is complete, unless the call has ended. It may end the call. */
    void (*done)(struct series_run *r);

    struct series_request request;
    struct lane_control *control; /* the controller request in flight, or NULL */
    struct env_timer timer;
};

/* Returns 0, or SLUICE_E_MEMORY. The call does not end within this function. */
int series_run_start(struct series_run *r);
/* Must be called when the call is freed. It also accepts a run that was not started. */
void series_run_close(struct series_run *r);

#endif
