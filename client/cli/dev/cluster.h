/* cluster.h: the state of `sluice dev`, which its files share. */
#ifndef SLUICE_CLI_DEV_CLUSTER_H
#define SLUICE_CLI_DEV_CLUSTER_H

#include "client/cli/dev/children.h"
#include "client/cli/dev/options.h"
#include "proto/fault_board.h"

enum { DEV_ADDRESS_LIST_SIZE = FAULT_NODES * DEV_ADDRESS_SIZE };

struct dev_node {
    uint16_t ports[DEV_PORTS];
    char data[DEV_PATH_MAX];
};

/* The addresses that clients use. */
struct dev_addresses {
    char console[DEV_ADDRESS_SIZE], kinesis[DEV_ADDRESS_SIZE], native[DEV_ADDRESS_LIST_SIZE];
    char kafka[DEV_ADDRESS_LIST_SIZE]; /* "" if Kafka is off */
};

struct dev_cluster {
    struct cli *cli;
    struct dev_options options;
    uint16_t ports[DEV_PORTS];            /* of the first node or a load balancer; 0: not served */
    char endpoint[DEV_ADDRESS_LIST_SIZE]; /* of the native API, for local processes */
    char advertised[DEV_ADDRESS_SIZE];    /* the first node's address in the map; "": its own */
    bool is_default_endpoint;             /* the caller's `sluice` commands reach this cluster */
    char self[PATH_MAX], node[PATH_MAX], worker[PATH_MAX], runtimes[PATH_MAX];
    char credentials[PATH_MAX]; /* the file with the first user's key; "" without authentication */
    char ca[PATH_MAX];          /* the file with the CA certificate for clients; "": none */
    char certificates[DEV_PATH_MAX]; /* the directory of created certificates; "": none */
    bool has_worker, has_sql;
    const char *functions, *queries; /* values of the worker's settings */
    const char *region;
    struct dev_directory directory;
    struct dev_children children;
    struct dev_node nodes[FAULT_NODES]; /* they are also the first children */
    unsigned n_nodes;
    struct dev_faults *faults; /* NULL without --faults */
    char **environment;        /* the caller's, for the command */
};

/* node.c: writes "HOST:PORT" to `out` and returns it, or "" if the port is not served. */
const char *dev_address(const struct dev_cluster *d, const char *host, enum dev_port port,
                        char out[DEV_ADDRESS_SIZE]);
/* Like dev_address(), for the URL of the Kinesis API or the console. */
const char *dev_url(const struct dev_cluster *d, const char *host, enum dev_port port,
                    char out[DEV_ADDRESS_SIZE]);
/* Like dev_address(), for all nodes, separated by commas. */
const char *dev_address_list(const struct dev_cluster *d, const char *host, enum dev_port port,
                             char out[DEV_ADDRESS_LIST_SIZE]);
/* Starts or restarts a node's process. Prints an error and returns false on failure. */
bool dev_node_spawn(struct dev_cluster *d, unsigned index);
/* Returns true if the node's health check passes, and otherwise sets the reason. */
bool dev_node_is_ready(const struct dev_cluster *d, unsigned index, char reason[ERR_MAX]);
/* Warns if the node's disk is too full for records. Such a node is ready, as it serves reads. */
void dev_node_check_disk(const struct dev_cluster *d);
/* Starts the nodes, waits until they are ready, and gives later children the credentials. Like
 * the next two, it returns false after printing an error, or if the caller should stop. */
bool dev_node_start(struct dev_cluster *d);
/* After a failed login, prints which access key was used. Prints nothing without authentication. */
void dev_credentials_explain(const struct dev_cluster *d);

/* certificates.c: sets d->ca. With TLS, creates certificates unless the settings name any. Returns
 * false after printing an error, or if the caller should stop. */
bool dev_certificates_prepare(struct dev_cluster *d);

/* setup.c: waits until the cluster map shows the node as alive, at its current address. */
bool dev_setup_await_map(struct dev_cluster *d);
/* Creates the missing streams, and waits until they accept records and the worker has joined. */
bool dev_setup_finish(struct dev_cluster *d);

/* report.c: prints the addresses, and stores them in the directory. Prints an error and returns
 * false on failure. */
bool dev_report(const struct dev_cluster *d);
/* Returns true if other local users are kept out, because they could run code as this user. */
bool dev_admits_only_owner(const struct dev_cluster *d);
void dev_addresses_find(const struct dev_cluster *d, struct dev_addresses *a);

#endif
