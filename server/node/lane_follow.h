/* Brings a lane's replicas in line with a new map, by visiting those whose streams have changed. */
#ifndef SLUICE_LANE_FOLLOW_H
#define SLUICE_LANE_FOLLOW_H

struct cluster_map;
struct lane;

/* `earlier` is the map that the lane's map has just replaced, or NULL. */
void lane_follow_map(struct lane *l, const struct cluster_map *earlier);

#endif
