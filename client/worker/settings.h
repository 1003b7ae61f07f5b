/* settings.h: the settings of sluice-worker. Each can be given, in order of precedence, as a flag
 * (--memory), an environment variable (SLUICE_WORKER_MEMORY) or a key in the configuration file
 * (memory). */
#ifndef SLUICE_WORKER_SETTINGS_H
#define SLUICE_WORKER_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "client/worker/functions/functions.h"
#include "client/worker/queries/queries.h"
#include "client/worker/sql_process.h"
#include "proto/util/err.h"

/* clang-format off */
#define WORKER_SETTINGS(X) \
    /* field, name, default, text */ \
    X(endpoints, "endpoints", "127.0.0.1:4570", \
      "Addresses of the cluster's nodes, as \"host:port,host:port\".") \
    X(ca, "ca", "", \
      "PEM file with the CA certificates that verify the nodes. Empty: connect without TLS.") \
    X(cert, "cert", "", \
      "PEM file with the certificate of the worker's user, who needs the sluice:RunJobs " \
      "permission.") \
    X(key, "key", "", "PEM file with the private key of cert.") \
    X(name, "name", "", "Name of the worker in lists and logs. Empty: the host name.") \
    X(zone, "zone", "", "Zone whose replicas the jobs read. Empty: the value of SLUICE_ZONE.") \
    X(metrics, "metrics", "127.0.0.1:4573", \
      "Listen address for Prometheus metrics. Empty: disabled.") \
    X(memory, "memory", "512MiB", \
      "Memory limit for the buffered records of all jobs. Accepts KiB, MiB and GiB.") \
    X(file_directory, "file-directory", "", \
      "Directory under which deliveries may write files, in a subdirectory for each account. " \
      "It must exist. Empty: file deliveries are disabled on this worker.") \
    X(s3_role_buckets, "s3-role-buckets", "", \
      "Buckets for which S3 connections with --auth worker may use this worker's AWS " \
      "credentials, as \"CONNECTION=ADDRESS/BUCKET,...\". Both names may end with *. Empty: none.") \
    X(aws_endpoint, "aws-endpoint", "", \
      "URL at which functions reach the cluster's AWS endpoint, as \"https://host:port\". " \
      "Empty: the nodes' own addresses.") \
    X(aws_ca, "aws-ca", "", \
      "PEM file with the CA certificates that verify the AWS endpoint. Empty: the same as ca.") \
    X(statements, "statements", "4", \
      "Maximum number of concurrent ad hoc SQL statements, each with up to 1 GiB of memory. 0: " \
      "disabled. Fair shares add headroom.") \
    X(functions, "functions", "protected", \
      "How functions run. protected: each process is sandboxed with its own user, /tmp and " \
      "limits. unprotected: as the worker's user, for development. off: disabled on this " \
      "worker.") \
    X(function_endpoints, "function-endpoints", "all", \
      "Which functions get this cluster's AWS endpoints. all: all, with a test key if they have " \
      "no credentials. always: also for services that the cluster lacks if they use a role, for " \
      "development. role: only those that use a role; the SDKs of the others call AWS.") \
    X(function_memory, "function-memory", "", \
      "Memory limit for all function processes together. Each counts with the maximum that it " \
      "may use, including its /tmp. Empty: half of the machine's or container's memory.") \
    X(function_files, "function-files", "512MiB", \
      "Size of each function process's /tmp, which is held in memory.") \
    X(function_folder, "function-folder", "/var/cache/sluice-worker", \
      "Directory for the unpacked code of functions, up to 4 GiB. It is emptied at startup.") \
    X(function_runtimes, "function-runtimes", "/var/lib/sluice-runtimes", \
      "Directory with the runtime clients for functions, which sluice-runtime installs.") \
    X(function_service, "function-service", "/run/sluice-function/socket", \
      "Socket of sluice-function.socket, through which a non-root worker starts functions and " \
      "SQL.") \
    X(queries, "queries", "protected", \
      "How continuous queries and ad hoc statements run. protected: sandboxed, without access " \
      "to files or other programs, and continuous queries also without network access. " \
      "unprotected: as the worker's user, for development. off: disabled on this worker.") \
    X(query_launcher, "query-launcher", "auto", \
      "Whether SQL must start through function-service, under a separate user. required: SQL " \
      "fails without that socket. auto: without it, SQL runs as the worker's user, still " \
      "sandboxed.") \
    X(query_memory, "query-memory", "", \
      "Memory limit for all query engines together. Each counts with the memory that it uses, " \
      "at least 32 MiB. Empty: half of the machine's or container's memory.") \
    X(query_seconds, "query-seconds", "120", \
      "Time limit in seconds for a query to process one batch of records. After that, its " \
      "engine is restarted and the batch is retried.")
/* clang-format on */

struct worker_settings {
#define X(field, name, def, text) char field[512];
    WORKER_SETTINGS(X)
#undef X
    size_t memory_bytes;
    unsigned statements_max;
    bool endpoints_always, endpoints_need_role;
    struct functions_options function;
    struct queries_options query;
    struct sql_process_settings sql;
};

/* Loads the settings. Returns 0 on success, 1 if it printed --help or --version, or -1 with a
 * message in `err`. */
int worker_settings_load(struct worker_settings *s, int argc, char **argv, char err[ERR_MAX]);

#endif
