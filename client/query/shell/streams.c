/* streams.c: see streams.h. */
#include "client/query/shell/streams.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/query/shell/columns.h"
#include "client/query/shell/scan.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { SAMPLE = 1000 }; /* records by which the columns are found, of all shards together */

static const struct stream_range everything = {.until_ms = UINT64_MAX, .shard = UINT32_MAX};

bool streams_open(struct streams *s, struct duckdb *d, const struct sluice_client_options *client,
                  char why[ERR_MAX])
{
    *s = (struct streams){.duckdb = d, .client = *client};
    pthread_mutex_init(&s->lock, NULL);
    if (!stream_function_register(s)) {
        return err_fail(why, "DuckDB does not take the function that reads streams");
    }
    return true;
}

static void free_table(struct streams *s, struct stream_table *t)
{
    declared_close(s->duckdb, t->declared);
    fields_free(&t->fields);
    free(t->shards);
    free(t);
}

void streams_close(struct streams *s)
{
    for (size_t i = 0; i < s->n_idle; i++) {
        sluice_disconnect(s->idle[i]);
    }
    for (size_t i = 0; i < s->n_tables; i++) {
        free_table(s, s->tables[i]);
    }
    free(s->tables);
    pthread_mutex_destroy(&s->lock);
}

int streams_take(struct streams *s, struct sluice **out)
{
    pthread_mutex_lock(&s->lock);
    *out = s->n_idle > 0 ? s->idle[--s->n_idle] : NULL;
    pthread_mutex_unlock(&s->lock);
    return *out != NULL ? 0 : sluice_connect_with(&s->client, out);
}

void streams_give(struct streams *s, struct sluice *handle)
{
    pthread_mutex_lock(&s->lock);
    bool room = s->n_idle < ARRAY_LEN(s->idle);
    if (room) {
        s->idle[s->n_idle++] = handle;
    }
    pthread_mutex_unlock(&s->lock);
    if (!room) {
        sluice_disconnect(handle);
    }
}

/* ---- what a stream is like ---- */

static void tell(struct sluice *handle, const char *name, int code, char why[ERR_MAX])
{
    const char *message = sluice_message(handle);
    err_set(why, "stream %s: %s", name, message[0] != '\0' ? message : sluice_error_text(code));
}

/* They may have changed since the last statement. False: they cannot be used, and `why` says so. */
static bool take_declared(struct streams *s, struct stream_table *t, Sluice__StreamInfo *info,
                          char why[ERR_MAX])
{
    Sluice__StreamColumns *told = s->undeclared ? NULL : info->columns;
    if (columns_same(told, t->declared != NULL ? t->declared->told : NULL)) {
        return true;
    }
    char reason[ERR_MAX];
    info->columns = NULL;
    declared_close(s->duckdb, t->declared);
    t->declared = told != NULL ? declared_open(s->duckdb, told, reason) : NULL;
    t->viewed = false;
    if (told != NULL && t->declared == NULL) {
        return err_fail(why, "stream %s: %.300s", t->name, reason);
    }
    return true;
}

/* Its shards as they are now. 0, or NOT_FOUND, or another code with `why`. */
static int look(struct streams *s, struct sluice *handle, struct stream_table *t, char why[ERR_MAX])
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = t->name;
    m.columns = true;
    ProtobufCMessage *reply;
    int code = sluice_request(handle, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply);
    if (code != 0) {
        tell(handle, t->name, code, why);
        return code;
    }
    Sluice__StreamInfo *info = ((Sluice__StreamReply *)reply)->stream;
    struct stream_shard *now = xcalloc(info->n_shards + 1, sizeof *now);
    for (size_t i = 0; i < info->n_shards; i++) {
        now[i] =
            (struct stream_shard){.shard = info->shards[i]->shard, .open = info->shards[i]->open};
        for (size_t k = 0; k < t->n_shards; k++) {
            now[i].next = t->shards[k].shard == now[i].shard ? t->shards[k].next : now[i].next;
        }
    }
    free(t->shards);
    t->shards = now;
    t->n_shards = info->n_shards;
    bool ok = take_declared(s, t, info, why);
    protobuf_c_message_free_unpacked(reply, NULL);
    return ok ? 0 : SLUICE_E_INTERNAL;
}

/* Where the shard's newest n records begin. */
static int newest(struct sluice *handle, const char *stream, uint32_t shard, uint64_t n,
                  uint64_t *offset)
{
    const struct sluice_call_options o = {.stream = stream, .shard = shard};
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.shard = shard;
    m.kind = SLUICE__POSITION__KIND__LATEST;
    ProtobufCMessage *reply;
    int code = sluice_request(handle, FRAME_POSITION, &m.base, &o, &reply);
    if (code == 0) {
        const Sluice__PositionReply *r = (const Sluice__PositionReply *)reply;
        *offset = max_u64(r->first_offset, r->end_offset > n ? r->end_offset - n : 0);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return code;
}

static int sample(struct sluice *handle, struct stream_table *t, char why[ERR_MAX])
{
    uint64_t each = SAMPLE / max_u64(t->n_shards, 1) + 1;
    for (size_t i = 0; i < t->n_shards; i++) {
        struct scan_options o = {.stream = t->name,
                                 .shard = t->shards[i].shard,
                                 .open = t->shards[i].open,
                                 .until_ms = UINT64_MAX,
                                 .from = {.kind = SLUICE_AT_OFFSET}};
        struct scan *x;
        const struct scan_row *rows;
        const char *wrong;
        int code = newest(handle, t->name, o.shard, each, &o.from.offset);
        code = code == 0 ? scan_open(handle, &o, &x) : code;
        if (code != 0) {
            tell(handle, t->name, code, why);
            return code;
        }
        int64_t n = scan_next(x, &rows, &wrong);
        t->has_records |= n > 0;
        for (int64_t k = 0; k < n; k++) {
            fields_learn(&t->fields, (char *)(uintptr_t)rows[k].data, rows[k].data_len);
        }
        if (n < 0) {
            err_set(why, "stream %s: %s", t->name, wrong);
        }
        scan_close(x);
        if (n < 0) {
            return SLUICE_E_INTERNAL;
        }
    }
    t->learnt = true;
    return 0;
}

/* ---- its table ---- */

static bool view(struct streams *s, struct stream_table *t, char why[ERR_MAX])
{
    struct sql sql;
    sql_begin(&sql);
    fputs("CREATE OR REPLACE TEMP VIEW ", sql.out);
    sql_name(sql.out, t->name);
    fputs(" AS SELECT * FROM sluice_stream(", sql.out);
    sql_text(sql.out, t->name);
    fputs(")", sql.out);
    t->viewed = sql_run(&sql, s->duckdb, why);
    t->widened = false;
    return t->viewed;
}

/* Names of streams may differ in their case alone, and those of views may not: the view of another stream must
 * not answer for this one. */
static bool drop_others(struct streams *s, const char *name, char why[ERR_MAX])
{
    bool ok = true;
    for (size_t i = 0; i < s->n_tables && ok; i++) {
        struct stream_table *t = s->tables[i];
        if (t->viewed && strcasecmp(t->name, name) == 0 && strcmp(t->name, name) != 0) {
            struct sql sql;
            sql_begin(&sql);
            fputs("DROP VIEW IF EXISTS temp.", sql.out);
            sql_name(sql.out, t->name);
            ok = sql_run(&sql, s->duckdb, why);
            t->viewed = false;
        }
    }
    return ok;
}

struct stream_table *streams_table(struct streams *s, const char *name, char why[ERR_MAX])
{
    struct stream_table *t = NULL;
    why[0] = '\0';
    if (!drop_others(s, name, why)) {
        return NULL;
    }
    for (size_t i = 0; i < s->n_tables; i++) {
        t = strcmp(s->tables[i]->name, name) == 0 ? s->tables[i] : t;
    }
    bool known = t != NULL;
    if (!known && strlen(name) >= sizeof t->name) {
        return NULL;
    }
    if (!known) {
        t = xcalloc(1, sizeof *t);
        snprintf(t->name, sizeof t->name, "%s", name);
    }
    struct sluice *handle;
    int code = streams_take(s, &handle);
    if (code != 0) {
        err_set(why, "%s", sluice_error_text(code));
    } else {
        code = look(s, handle, t, why);
        code = code == 0 && t->declared == NULL && !t->learnt ? sample(handle, t, why) : code;
        streams_give(s, handle);
    }
    if (!known && code != 0) {
        free_table(s, t);
        t = NULL;
    } else if (!known) {
        s->tables = xrealloc(s->tables, (s->n_tables + 1) * sizeof *s->tables);
        s->tables[s->n_tables++] = t;
    }
    if (code == SLUICE_E_NOT_FOUND || code == SLUICE_E_INVALID) {
        why[0] = '\0';
    }
    if (code != 0) {
        return NULL;
    }
    t->range = everything;
    t->used = true;
    t->misfit[0] = '\0';
    return t->viewed || view(s, t, why) ? t : NULL;
}

bool streams_renew(struct streams *s, char why[ERR_MAX])
{
    bool renewed = false;
    for (size_t i = 0; i < s->n_tables; i++) {
        if (s->tables[i]->widened) {
            if (!view(s, s->tables[i], why)) {
                return false;
            }
            renewed = true;
        }
    }
    return renewed;
}

bool streams_relearn(struct streams *s)
{
    struct sluice *handle;
    char why[ERR_MAX];
    bool more = false;
    if (streams_take(s, &handle) != 0) {
        return false;
    }
    for (size_t i = 0; i < s->n_tables; i++) {
        struct stream_table *t = s->tables[i];
        size_t before = t->fields.n;
        if (t->used && t->declared == NULL && t->kept[0] == '\0' && sample(handle, t, why) == 0 &&
            t->fields.n > before) {
            t->widened = more = true;
        }
    }
    streams_give(s, handle);
    return more;
}

void streams_misfits(const struct streams *s, char why[ERR_MAX])
{
    why[0] = '\0';
    for (size_t i = 0; i < s->n_tables; i++) {
        const struct stream_table *t = s->tables[i];
        if (t->used && t->misfit[0] != '\0') {
            err_set(why,
                    "stream %s has records that do not fit its declared columns, and count "
                    "as empty: %.300s",
                    t->name, t->misfit);
        }
    }
}

void streams_commit(struct streams *s)
{
    for (size_t i = 0; i < s->n_tables; i++) {
        for (size_t k = 0; k < s->tables[i]->n_shards; k++) {
            struct stream_shard *x = &s->tables[i]->shards[k];
            x->next = max_u64(x->next, x->reached);
        }
    }
}
