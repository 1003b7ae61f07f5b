/* analytics_impl.h: what the operations of Kinesis Data Analytics share, beside the call itself
 * (server/aws/endpoint/call.h).
 *
 * An application is a job of kind QUERY in the dialect of AWS's SQL. Its definition comes from the lane's map;
 * changes are native requests to the controller. The configuration in AWS's words is a tree of JSON, kept beside
 * the query: operations change the tree, and the query is made of it anew. */
#ifndef SLUICE_ANALYTICS_IMPL_H
#define SLUICE_ANALYTICS_IMPL_H

#include <jansson.h>

#include "server/aws/endpoint/call_jobs.h"

enum { ANALYTICS_ARN_SIZE = 512, ANALYTICS_TYPE_SIZE = 32 };

/* ---- names and errors (analytics_lookup.c) ---- */

/* By the member ApplicationName or ResourceARN; in the call's arena. NULL: answered, or the operation runs once
 * more with a fresh map. */
const Sluice__JobInfo *analytics_job(struct call *c);
void analytics_arn(const struct call *c, const char *name, char out[ANALYTICS_ARN_SIZE]);
/* What came of a native request, in AWS's words. */
void analytics_error(struct call *c, const struct sluice_result *r);
/* The usual end: an empty answer, or the error. */
void analytics_changed(struct call *c, const struct sluice_result *r);
/* InvalidArgumentException. False, for `return analytics_refuse(...)`. */
bool analytics_refuse(struct call *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Why an input with a function before it is refused. */
extern const char analytics_no_processing[];

/* ---- trees (analytics_tree.c) ---- */

/* The lists of an application, each of objects with an id. */
enum analytics_list { INPUTS, OUTPUTS, REFERENCES, LOGS, ANALYTICS_LISTS };
extern const struct analytics_list_names {
    const char *list, *id; /* "Inputs", "InputId" */
    const char *told;      /* "InputDescriptions" */
} analytics_lists[ANALYTICS_LISTS];

/* A value of an input as JSON. NULL: a text in it has a NUL. */
json_t *analytics_tree(const struct aws_value *v);
/* A piece of a tree as descriptions have it. */
void analytics_write_tree(struct aws_writer *w, const json_t *v);
/* Brings `to` up to date: a member "NameUpdate" of the change replaces "Name", or what it names within that. */
void analytics_merge(json_t *to, const json_t *change);
/* The text of a member; "" if it is not there. */
const char *analytics_text(const json_t *object, const char *member);

/* ---- applications (analytics_application.c) ---- */

struct application {
    const Sluice__JobInfo *job; /* NULL: it is still to be made */
    json_t *all;      /* analytics_kept(); beside the lists ApplicationDescription and so on */
    const char *code; /* lives as long as the job or the call */
    bool coded;       /* the code is new: a worker looks at it first */
};
/* Of a job, however it was made. False: answered. */
bool application_read(struct call *c, const Sluice__JobInfo *job, struct application *a);
/* The one that the input names, to be changed: it must have the version that the input says. */
bool application_open(struct call *c, struct application *a);
void application_close(struct application *a);
/* The item with this id; NULL: answered. *at may be NULL. */
json_t *application_item(struct call *c, const struct application *a, enum analytics_list list,
                         struct aws_text id, size_t *at);
/* Puts a value of the input to the end of a list, with an id. False: answered. */
bool application_add(struct call *c, struct application *a, enum analytics_list list,
                     const struct aws_value *v);
/* Sends the changed configuration to the controller, as the next version. Takes the tree over. */
void application_submit(struct call *c, struct application *a);
/* The same for one that is new: `as` has its name, tags and state. c->user is the name in `done`. */
void application_send(struct call *c, struct application *a, const Sluice__JobInfo *as,
                      void (*done)(struct call *c, const struct sluice_result *r));
/* The in-application stream of an input, "PREFIX_001". */
enum { APPLICATION_STREAM_SIZE = 160 };
void application_stream_name(const json_t *input, char out[APPLICATION_STREAM_SIZE]);

/* ---- what is kept (analytics_kept.c) ---- */

/* The tree of a query, complete, however it was made. changed: it was changed natively since AWS's API did it. The
 * caller's. NULL: it cannot be read. */
json_t *analytics_kept(const struct call *c, const Sluice__Query *q, bool *changed);
/* Puts a tree beside the query that was made of it. False: answered, it is too long. */
bool analytics_keep(struct call *c, const json_t *all, Sluice__Query *q);

/* ---- stopping (analytics_quiet.c) ---- */

/* Goes on with `then` once no worker reads for this application; false: some still do after 12 s. Not if the call is
 * answered or its peer is gone. */
void analytics_quiet(struct call *c, const char *name, void (*then)(struct call *c, bool quiet));

/* ---- queries and trees (analytics_settings.c, analytics_native.c) ---- */

/* Makes inputs, outputs and tables of the tree. *q has those that were there before. False: answered. */
bool analytics_settings(struct call *c, const json_t *all, Sluice__Query *q);
/* The stream that an ARN means; of a delivery stream: the one that it reads, too. Refers to the ARN. False: answered. */
bool analytics_source(struct call *c, const char *arn, char **stream);
/* DuckDB's type for one of AWS's SQL. False: there is none. */
bool analytics_type(const char *sql, char out[ANALYTICS_TYPE_SIZE]);
/* A list of the tree as the query has it, whose items say "Native" and their place. */
json_t *analytics_native(const struct call *c, const Sluice__Query *q, enum analytics_list list);

/* ---- a function for each operation ---- */
#define X(name) void analytics_##name(struct call *c);
AWS_ANALYTICS_OPERATIONS(X)
#undef X

#endif
