/* point_request.h: how a shard's leader requests a restore point before a trim.
 *
 * It sends STORE_CHANGE POINT with the reason POINT_FOR_TRIM and its stream's name, so that it
 * waits for no other stream. `at_ms` is the time of a round that suffices once it is committed, or
 * 0 if a new one is needed. The error is BUSY while the store is slow, and REFUSED if it is paused
 * or down. */
#ifndef SLUICE_POINT_REQUEST_H
#define SLUICE_POINT_REQUEST_H

#define POINT_FOR_TRIM "trim"
#define POINT_IS_LATE \
    "the backup does not have the records yet: try again. To remove them regardless, run " \
    "'sluice store pause' and use --force"
/* Ends the refusal of a change that would remove records which the backup cannot get. */
#define POINT_ADVICE POINT_REPAIR "use --force to lose them"
#define POINT_REPAIR "Resume or repair the backup (see 'sluice store describe'), or "
/* Any other request for a point gets this while the store works, and is then repeated. */
#define POINT_IS_RUNNING "the backup does not have the records yet: its round is still running"

/* The longest wait for a point. It leaves two seconds of the fronts' and the calls' timeouts. */
enum { POINT_WAIT_MS = 8000 };

#endif
