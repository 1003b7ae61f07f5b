/* launcher.h: the worker's end of a connection to the launcher (launch_request.h). Thread-safe. */
#ifndef SLUICE_WORKER_LAUNCHER_H
#define SLUICE_WORKER_LAUNCHER_H

#include <stdbool.h>
#include <stddef.h>

enum { LAUNCHER_START_MS = 20000, LAUNCHER_END_MS = 10000 };

/* Connects to the launcher's socket. Returns the descriptor, or a negative errno. */
int launcher_connect(const char *path);

/* Sends a request with 1 to LAUNCH_FDS_MAX descriptors, which the caller still owns afterwards.
 * Returns false on failure; the launcher may have sent a refusal that can still be read. */
bool launcher_send(int control, const char *text, size_t len, const int *fds, size_t n_fds);

#endif
