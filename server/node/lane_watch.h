/* lane_watch.h: detects that a node makes no progress, and withdraws it (lane/stall.h). All
 * functions run on the lane's own thread. */
#ifndef SLUICE_LANE_WATCH_H
#define SLUICE_LANE_WATCH_H

struct lane;

void lane_watch_open(struct lane *l);
/* Call it every LANE_TICK_MS. */
void lane_watch_tick(struct lane *l);
/* Sets lane.watch to NULL, at once or before a later call of lane_close_step(). */
void lane_watch_close(struct lane *l);

#endif
