/* host.h: what `sluice dev` needs from the machine: a directory, ports and a clean
 * environment. A function that returns false has printed an error, unless stated otherwise. */
#ifndef SLUICE_CLI_DEV_HOST_H
#define SLUICE_CLI_DEV_HOST_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#define DEV_HOST "127.0.0.1"

/* The node and the worker limit the length of their settings. */
enum { DEV_ROOT_MAX = 200, DEV_PATH_MAX = DEV_ROOT_MAX + 16 };

/* Absolute paths. */
struct dev_directory {
    char root[DEV_ROOT_MAX + 1];
    char data[DEV_PATH_MAX], logs[DEV_PATH_MAX], files[DEV_PATH_MAX];
    char functions[DEV_PATH_MAX], runtimes[DEV_PATH_MAX];
};

/* Creates the directory and its subdirectories, and locks it until this process exits. */
bool dev_directory_open(struct dev_directory *d, const char *path);
/* Checks, without creating anything, that no other `sluice dev` has locked the directory. */
bool dev_directory_check_unused(const char *path);

/* Checks that a loopback port can be used. `option` is the option that selects another port. */
bool dev_port_check(uint16_t port, const char *option);
/* Like dev_port_check(), and keeps every other `sluice dev` from claiming the port while this one
 * runs, even before the node listens. Prints nothing if `option` is NULL. */
bool dev_port_claim(uint16_t port, const char *option);
/* Returns true if the node's health check passes. Prints nothing, and waits about 2 s at most. */
bool dev_node_is_ready(uint16_t console_port);

/* Removes the variables that could select another cluster or change a child's settings, and sets
 * SLUICE_ENDPOINTS. Returns true if the caller's own `sluice` commands would use that endpoint. */
bool dev_environment_reset(const char *endpoint);

#endif
