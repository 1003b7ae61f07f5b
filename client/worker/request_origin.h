/* request_origin.h: connects the worker's HTTP listeners (libmicrohttpd) to proto/origin.h. */
#ifndef SLUICE_WORKER_REQUEST_ORIGIN_H
#define SLUICE_WORKER_REQUEST_ORIGIN_H

#include "proto/origin.h"

struct MHD_Connection;

/* Collects the headers of the connection's current request. The result points into the request. */
struct origin_request request_origin_read(struct MHD_Connection *c, const char *method);

#endif
