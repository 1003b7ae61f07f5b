/* Constants for reads from a replica in the reader's zone. */
#ifndef SLUICE_PROTO_ZONE_H
#define SLUICE_PROTO_ZONE_H

enum { ZONE_READS_FEATURE_LEVEL = 15, ZONE_NAME_MAX = 31 };

#endif
