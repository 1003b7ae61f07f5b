/* Finds what prevents the deletion of a stream, view, log group or application: its readers, and
 * shards without a leader. It also finds the jobs that write to a stream. Pure.
 *
 * The check is a series of ordinary requests. It therefore shows only what the caller may see, and
 * works with nodes of every version. */
#ifndef SLUICE_COMMON_STREAM_READERS_H
#define SLUICE_COMMON_STREAM_READERS_H

#include <stdbool.h>
#include <stdint.h>

#include "client/common/request_series.h"
#include "proto/util/strbuf.h"

enum { READERS_NAMED_MAX = 20, READERS_TEXT_MAX = 512 };

/* Descriptions such as "application 'billing' (2 live instances)", in UTF-8 and without control
 * characters. */
struct reader_list {
    unsigned n; /* only the first READERS_NAMED_MAX are described */
    char text[READERS_NAMED_MAX][READERS_TEXT_MAX];
};

struct stream_readers {
    /* Jobs, applications with live instances, groups with members, and subscribed consumers. Also
     * all groups of a migrating stream, because a new copy would give them outdated offsets. */
    struct reader_list active;
    /* Applications, groups and registered consumers that are not reading now. */
    struct reader_list idle;
    /* Jobs that write results, errors or dead letters to the stream. */
    struct reader_list writers;
    /* Why there may be further readers, such as "cannot list the jobs that may read it (...)". It
     * is empty if no request has failed, and no running KCL may be reading the stream. */
    char unknown[READERS_TEXT_MAX];
    bool lacks_permission; /* that is the reason for `unknown` */
    /* The kinds of a stream's readers that the caller may not check, such as "jobs, Kafka groups".
     * They do not prevent the deletion, because few users may list all of these. */
    char denied[READERS_TEXT_MAX];
    unsigned instances; /* the live ones of an application */
    /* Its lease table with deletion protection, or NULL. Force does not delete that. */
    const char *protected_table;
    /* Shards without a leader. The backup lacks their latest records, which the replicas on running
     * nodes may still have. */
    unsigned stopped, stopped_with_copy;
};

enum readers_scope {
    READERS_ALL,       /* of a stream, and its shards */
    READERS_NONE,      /* only its shards; none are found if it cannot be described */
    READERS_INSTANCES, /* of the application that has this hidden stream, and its tables */
    READERS_PROTECTION /* only those tables; none are found if they cannot be read */
};

struct readers_check;

/* Copies the names. An empty account means the client's. */
struct readers_check *readers_check_open(const char *account, const char *stream,
                                         enum readers_scope scope);
void readers_check_close(struct readers_check *c);
/* Without the series' delays, a KCL that has just stopped counts as running, and a shard that is
 * electing a leader as stopped. */
struct request_series *readers_check_series(struct readers_check *c);
const struct stream_readers *readers_check_result(const struct readers_check *c);

/* ---- deletion_refusal.c ---- */

/* Returns true if the deletion is refused, and appends the reason and the remedy to `out`. Unless a
 * table is protected, the caller can continue that with ", or use --force". */
bool readers_prevent_deletion(const struct stream_readers *found, const char *noun,
                              const char *name, struct strbuf *out);
/* Appends the first few descriptions. */
void readers_list_append(const struct reader_list *list, struct strbuf *out);

#endif
