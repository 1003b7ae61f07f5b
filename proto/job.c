/* job.c: see job.h. */
#include "proto/job.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/job_check.h"
#include "proto/util/err.h"

static const char *const job_nouns[] = {
    [SLUICE__JOB_KIND__JOB_NONE] = "",         [SLUICE__JOB_KIND__DELIVERY] = "delivery",
    [SLUICE__JOB_KIND__MAPPING] = "mapping",   [SLUICE__JOB_KIND__QUERY] = "query",
    [SLUICE__JOB_KIND__FUNCTION] = "function",
};
static const char *const connection_nouns[] = {
    [SLUICE__CONNECTION__KIND__ANY] = "",
    [SLUICE__CONNECTION__KIND__S3] = "s3",
    [SLUICE__CONNECTION__KIND__OPENSEARCH] = "opensearch",
    [SLUICE__CONNECTION__KIND__POSTGRES] = "postgres",
    [SLUICE__CONNECTION__KIND__REDSHIFT] = "redshift",
    [SLUICE__CONNECTION__KIND__HTTP] = "http",
};

const char *job_noun(Sluice__JobKind kind)
{
    return (unsigned)kind < ARRAY_LEN(job_nouns) ? job_nouns[kind] : "";
}

Sluice__JobKind job_split(const char *full, const char **name)
{
    for (size_t i = 1; i < ARRAY_LEN(job_nouns); i++) {
        size_t n = strlen(job_nouns[i]);
        if (strncmp(full, job_nouns[i], n) == 0 && (full[n] == ':' || full[n] == '/')) {
            *name = full + n + 1;
            return (Sluice__JobKind)i;
        }
    }
    *name = full + strlen(full);
    return SLUICE__JOB_KIND__JOB_NONE;
}

void job_records_name(const char *full, char *out, size_t size)
{
    const char *name;
    bool delivery = job_split(full, &name) == SLUICE__JOB_KIND__DELIVERY;
    snprintf(out, size, ">%s", delivery ? name : full);
}

Sluice__JobKind job_of_records(const char *stream, const char **name)
{
    Sluice__JobKind kind = job_split(stream + 1, name);
    if (kind == SLUICE__JOB_KIND__JOB_NONE) { /* deliveries were there first */
        *name = stream + 1;
        kind = SLUICE__JOB_KIND__DELIVERY;
    }
    return kind;
}

const char *stream_title(const char *stream, char out[STREAM_TITLE_MAX])
{
    const char *name = stream;
    const char *noun = stream[0] == '>'   ? job_noun(job_of_records(stream, &name))
                       : stream[0] == '@' ? job_noun(job_split(stream + 1, &name))
                                          : "stream";
    bool application = noun[0] == '\0';
    snprintf(out, STREAM_TITLE_MAX, "%s %.40s", application ? "application" : noun,
             application ? stream + 1 : name);
    return out;
}

const char *connection_noun(Sluice__Connection__Kind kind)
{
    return (unsigned)kind < ARRAY_LEN(connection_nouns) ? connection_nouns[kind] : "";
}

Sluice__Connection__Kind connection_kind(const char *noun)
{
    for (size_t i = 1; i < ARRAY_LEN(connection_nouns); i++) {
        if (strcmp(noun, connection_nouns[i]) == 0) {
            return (Sluice__Connection__Kind)i;
        }
    }
    return SLUICE__CONNECTION__KIND__ANY;
}

/* ---- what a job is told, and what it needs ---- */

static bool reads(const Sluice__JobInfo *job, bool must, char why[ERR_MAX])
{
    bool given = job->stream[0] != '\0';
    return given == must || err_fail(why, "a %s %s", job_noun(job->kind),
                                     must ? "needs the name of a stream" : "reads no stream");
}

bool job_ok(const Sluice__JobInfo *job, char why[ERR_MAX])
{
    switch (job->kind) {
    case SLUICE__JOB_KIND__DELIVERY:
        return job->delivery != NULL ? delivery_ok(job->delivery, why)
                                     : err_fail(why, "a delivery needs its settings");
    case SLUICE__JOB_KIND__FUNCTION:
        return job->function != NULL ? reads(job, false, why) && function_ok(job->function, why)
                                     : err_fail(why, "a function needs its settings");
    case SLUICE__JOB_KIND__MAPPING:
        return job->mapping != NULL ? mapping_ok(job->mapping, why)
                                    : err_fail(why, "a mapping needs its settings");
    case SLUICE__JOB_KIND__QUERY:
        return job->query == NULL ? err_fail(why, "a query needs its settings")
               : job->stream[0] != '\0'
                   ? err_fail(why, "a query's inputs name the streams that it reads")
                   : query_ok(job->query, why);
    default:
        return err_fail(why, "this version runs deliveries, functions, mappings and queries");
    }
}

static size_t delivery_needs(Sluice__Delivery *d, struct job_need out[JOB_NEEDS_MAX])
{
    size_t n = 0;
    out[n++] = (struct job_need){d->to, &d->connection};
    if (d->to == SLUICE__CONNECTION__KIND__REDSHIFT) {
        out[n++] = (struct job_need){SLUICE__CONNECTION__KIND__S3, &d->staging_connection};
    }
    if (d->backup != NULL) {
        out[n++] = (struct job_need){SLUICE__CONNECTION__KIND__S3, &d->backup_connection};
    }
    if (d->transform != NULL && d->transform->connection[0] != '\0') {
        out[n++] = (struct job_need){SLUICE__CONNECTION__KIND__HTTP, &d->transform->connection};
    }
    return n;
}

/* A table that came as a file needs none. */
static size_t query_needs(Sluice__Query *q, struct job_need out[JOB_NEEDS_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < q->n_tables && n < JOB_NEEDS_MAX; i++) {
        Sluice__QueryTable *t = q->tables[i];
        if (t->data.len == 0) {
            out[n++] = (struct job_need){t->sql[0] != '\0' ? SLUICE__CONNECTION__KIND__POSTGRES
                                                           : SLUICE__CONNECTION__KIND__S3,
                                         &t->connection};
        }
    }
    return n;
}

size_t job_needs(Sluice__JobInfo *job, struct job_need out[JOB_NEEDS_MAX])
{
    char **http = NULL; /* what functions and mappings need at most */
    if (job->delivery != NULL) {
        return delivery_needs(job->delivery, out);
    }
    if (job->query != NULL) {
        return query_needs(job->query, out);
    }
    if (job->function != NULL) {
        http = &job->function->connection;
    } else if (job->mapping != NULL && job->mapping->failures != NULL) {
        http = &job->mapping->failures->connection;
    }
    if (http == NULL || (*http)[0] == '\0') {
        return 0;
    }
    out[0] = (struct job_need){SLUICE__CONNECTION__KIND__HTTP, http};
    return 1;
}

bool job_reads(const Sluice__JobInfo *job, const char *stream)
{
    bool reads_it = strcmp(job->stream, stream) == 0;
    for (size_t i = 0; job->query != NULL && i < job->query->n_inputs; i++) {
        reads_it |= strcmp(job->query->inputs[i]->stream, stream) == 0;
    }
    return reads_it;
}

const char *job_function(const Sluice__JobInfo *job)
{
    const Sluice__Delivery *d = job->delivery;
    return job->mapping != NULL                ? job->mapping->function
           : d != NULL && d->transform != NULL ? d->transform->function
                                               : "";
}

bool job_has_records(const Sluice__JobInfo *job)
{
    switch (job->kind) {
    case SLUICE__JOB_KIND__DELIVERY:
        return job->stream[0] == '\0';
    case SLUICE__JOB_KIND__FUNCTION:
        return job->function != NULL && job->function->connection[0] == '\0';
    case SLUICE__JOB_KIND__QUERY:
        return job->query != NULL && job->query->partitions > 0;
    default:
        return false;
    }
}

/* ---- connections ---- */

enum { ADDRESS_MAX = 1024, CA_MAX = 16384, USER_MAX = 256 };

static bool plain(const char *text)
{
    for (const char *p = text; *p != '\0'; p++) {
        if ((unsigned char)*p <= ' ' || *p == 0x7f) {
            return false;
        }
    }
    return true;
}

/* The host after the scheme, without a user: secrets have a place of their own. */
static bool url_ok(const char *address, char why[ERR_MAX])
{
    size_t scheme = strncmp(address, "https://", 8) == 0  ? 8
                    : strncmp(address, "http://", 7) == 0 ? 7
                                                          : 0;
    const char *host = address + scheme;
    if (scheme == 0 || *host == '\0' || *host == '/' || *host == ':') {
        return err_fail(why, "the address must be a URL such as https://host:9000");
    }
    if (memchr(host, '@', strcspn(host, "/?#")) != NULL) {
        return err_fail(why,
                        "the address must not have a user or password in it: they have settings of "
                        "their own");
    }
    return true;
}

static bool database_ok(const char *address, char why[ERR_MAX])
{
    const char *slash = strchr(address, '/');
    bool ok =
        slash != NULL && slash > address && slash[1] != '\0' && strchr(slash + 1, '/') == NULL;
    return ok || err_fail(why, "the address must be host:port/database");
}

bool connection_ok(const Sluice__Connection *c, char why[ERR_MAX])
{
    if (connection_noun(c->kind)[0] == '\0') {
        return err_fail(why, "a connection's kind is s3, opensearch, postgres, redshift or http");
    }
    if (strlen(c->address) > ADDRESS_MAX || !plain(c->address)) {
        return err_fail(why, "the address has at most %d characters, and no blanks", ADDRESS_MAX);
    }
    if (strlen(c->user) > USER_MAX || strlen(c->region) > 64 || !plain(c->region)) {
        return err_fail(why, "the user has at most %d characters, the region 64", USER_MAX);
    }
    if (strlen(c->ca) > CA_MAX) {
        return err_fail(why, "the authorities' certificates have more than %d bytes", CA_MAX);
    }
    if (c->ca[0] != '\0' && strstr(c->ca, "-----BEGIN CERTIFICATE-----") == NULL) {
        return err_fail(why, "the authorities (ca) must be certificates in PEM");
    }
    bool database = c->kind == SLUICE__CONNECTION__KIND__POSTGRES ||
                    c->kind == SLUICE__CONNECTION__KIND__REDSHIFT;
    return database ? database_ok(c->address, why) : url_ok(c->address, why);
}
