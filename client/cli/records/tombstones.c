/* tombstones.c: see tombstones.h. */
#include "client/cli/records/tombstones.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "client/cli/records/record_fields.h"
#include "client/cli/records/records.h"
#include "client/common/lines.h"
#include "client/common/tombstone_target.h"
#include "client/lib/held_shards.h"
#include "proto/util/hash_bytes.h"
#include "proto/util/id_table.h"
#include "proto/util/str.h"

enum { INPUT_MIB_MAX = 64, WRITE_TIMEOUT_MS = 120000 };

#define SKIP_ADVICE "If only Sluice's or Kinesis's clients write the keys, add --search hash"

struct tombstone_line {
    struct text_span text;
    struct tombstone_target *targets;
};

struct tombstones {
    struct cli *cli;
    struct arena arena;
    struct id_table lines;
    bool is_raw, has_other_forms; /* some line is not a partition key as it is stored */
    Sluice__StreamReply *reply;
    struct strbuf shown; /* the current record's key, as --show-key prints it */
    /* while the additional records are written */
    int status;
    bool is_flushed;
};

static struct tombstone_line *find_line(const struct tombstones *t, const void *p, size_t n)
{
    return ID_TABLE_FIND(&t->lines, hash_bytes(p, n), struct tombstone_line, line,
                         str_compare_bytes(line->text.p, line->text.n, p, n) == 0);
}

/* ---- the input ---- */

static void add_line(struct tombstones *t, const char *p, size_t n)
{
    n -= n > 0 && p[n - 1] == '\r' && !t->is_raw;
    if (find_line(t, p, n) == NULL) {
        struct tombstone_line *line = arena_alloc(&t->arena, sizeof *line);
        *line = (struct tombstone_line){.text = {memcpy(arena_alloc(&t->arena, n + 1), p, n), n}};
        id_table_add(&t->lines, hash_bytes(p, n), line);
        t->has_other_forms |= !record_key_is_stored_form(p, n);
    }
}

static void on_input_ready(struct cli_input *i)
{
    env_stop(i->env);
}

/* Collects the lines, and writes the input to `copy` as UTF-8. Returns the exit status. */
static int read_lines(struct tombstones *t, struct cli_input *in, int copy)
{
    struct lines lines;
    const char *p;
    size_t n, total = 0;
    int status = CLI_DONE;
    lines_init(&lines, SIZE_MAX / 2);
    for (enum input_status got; (got = input_next(in, &p, &n)) != INPUT_END;) {
        if (got == INPUT_WAIT) {
            env_uv_run(in->env);
            continue;
        }
        if (got == INPUT_FAILED) {
            status = cli_error("put: nothing was deleted: %s", in->err);
        } else if ((total += n) > (size_t)INPUT_MIB_MAX << 20) {
            status = cli_error("put: nothing was deleted, because the keys exceed %d MiB. Split "
                               "the input. " SKIP_ADVICE,
                               INPUT_MIB_MAX);
        } else if (!cli_write(copy, p, n)) {
            status = cli_error("put: cannot buffer the keys: %s", strerror(errno));
        }
        if (status != CLI_DONE) {
            break;
        }
        for (lines_feed(&lines, p, n); lines_next(&lines, &p, &n) == 1;) {
            add_line(t, p, n);
        }
    }
    if (status == CLI_DONE && lines_last(&lines, &p, &n) == 1) {
        add_line(t, p, n);
    }
    lines_deinit(&lines);
    return status;
}

static int read_input(struct tombstones *t, struct cli_input *input)
{
    int copy = memfd_create("keys", MFD_CLOEXEC);
    if (copy < 0) {
        return cli_error("put: cannot buffer the keys: %s", strerror(errno));
    }
    struct cli_input in = *input;
    in.ready = on_input_ready;
    input_open(&in);
    int status = read_lines(t, &in, copy);
    if (in.job_running) { /* the helper thread may wait for input that never comes */
        _exit(status);
    }
    input_close(&in);
    lseek(copy, 0, SEEK_SET);
    dup2(copy, input->fd);
    close(copy);
    return status;
}

/* ---- the search ---- */

struct visited_record {
    struct tombstones *t;
    struct tombstone_match match;
};

static bool add_target(const void *arg, struct text_span form)
{
    const struct visited_record *v = arg;
    struct tombstone_line *line = find_line(v->t, form.p, form.n);
    if (line != NULL) {
        tombstone_target_add(&line->targets, &v->t->arena, v->t->reply->stream, &v->match);
    }
    return false;
}

static bool visit_record(struct records *g, const struct sluice_records *b, size_t i)
{
    struct tombstones *t = g->user;
    struct record_key key = {.record = &b->v[i], .extras = sluice_record_extras(b, i)};
    const struct visited_record v = {t, {b->shard, key.record, key.extras}};
    strbuf_truncate(&t->shown, 0);
    if (t->has_other_forms) {
        if (!record_fields_add_key(&t->shown, g->out.keys, b, i)) {
            return false;
        }
        add_target(&v, (struct text_span){t->shown.data, t->shown.len - strlen("\t")});
    }
    return record_decoder_get_key(g->out.keys, &key) &&
           !record_key_visit_forms(&key, add_target, &v);
}

static int search_stream(struct tombstones *t)
{
    const Sluice__StreamInfo *s = t->reply->stream;
    const struct record_decoder_options o = {
        .endpoints = t->cli->endpoints, .exits_on_interrupt = true, .keys = true, .advice = ""};
    struct records g = {.cli = t->cli,
                        .source = &records_fetch_source,
                        .user = t,
                        .visit = visit_record,
                        .from = {.kind = SLUICE_TRIM_HORIZON},
                        .whole = true,
                        .apart = true,
                        .until_ms = UINT64_MAX};
    int status = record_decoder_open(&o, s, &g.out.keys) ? CLI_DONE : CLI_FAILED;
    if (status == CLI_DONE && (tombstone_needs_search(s) || t->has_other_forms)) {
        held_shards_find(t->cli->client, t->cli->env, t->reply);
        status = records_read(&g, s);
    }
    record_decoder_close(g.out.keys);
    aggregate_reader_deinit(&g.aggregate);
    if (status == CLI_FAILED) {
        cli_error("put: nothing was deleted, because the search for the keys failed. " SKIP_ADVICE);
    }
    return status;
}

/* ---- writing ---- */

static void on_flushed(void *user)
{
    struct tombstones *t = user;
    t->is_flushed = true;
    env_stop(t->cli->env);
}

static void on_writable(struct sluice_producer *producer, void *user)
{
    (void)producer;
    env_stop(((struct tombstones *)user)->cli->env);
}

static void on_written(const struct sluice_put_result *r, void *user)
{
    struct tombstones *t = user;
    if (r->code != 0 && t->status == CLI_DONE) {
        t->status = cli_failed(t->cli, "put", r->code, r->outcome, r->message, "");
    }
}

static void write_target(struct tombstones *t, struct sluice_producer *producer,
                         const struct tombstone_target *target, struct batch_extras x)
{
    struct sluice_record r = {.data = ""};
    struct sluice_put_result refusal = {.outcome = SLUICE_REJECTED};
    tombstone_target_apply(target, &r, &x);
    while ((refusal.code = sluice_producer_put_extras(producer, &r, &x, on_written, t)) ==
           SLUICE_E_BUSY) {
        env_uv_run(t->cli->env);
    }
    sluice_producer_error(producer, &refusal.message);
    on_written(&refusal, t);
}

/* The first target of each line is left to the caller, which reports one outcome for each line. */
static int write_further_targets(struct tombstones *t, const struct batch_extras *x)
{
    const struct sluice_producer_options o = {
        .writable = on_writable, .user = t, .delivery_timeout_ms = WRITE_TIMEOUT_MS};
    struct sluice_producer *producer;
    int code = sluice_producer_open(t->cli->client, t->cli->words[0], &o, &producer);
    if (code != 0) {
        return cli_failed(t->cli, "put", code, SLUICE_REJECTED, "", "");
    }
    for (size_t i = 0; i < t->lines.cap; i++) {
        const struct tombstone_line *line = t->lines.slots[i].value;
        const struct tombstone_target *e = line != NULL ? line->targets : NULL;
        for (; e != NULL && e->next != NULL && t->status == CLI_DONE; e = e->next) {
            write_target(t, producer, e->next, *x);
        }
    }
    sluice_producer_flush(producer, on_flushed, t);
    while (!t->is_flushed) {
        env_uv_run(t->cli->env);
    }
    sluice_producer_close(producer);
    return t->status;
}

int tombstones_prepare(struct cli *c, struct cli_input *input, const struct batch_extras *x,
                       struct tombstones **out)
{
    struct tombstones *t = xcalloc(1, sizeof *t);
    t->cli = c;
    t->is_raw = input->raw;
    arena_init(&t->arena, SIZE_MAX);
    int status = cli_describe(c, c->words[0], &t->reply);
    if (status == CLI_DONE && !t->reply->stream->spread) { /* there, a key has no partition */
        status = read_input(t, input);
        status = status == CLI_DONE && t->lines.n > 0 ? search_stream(t) : status;
        status = status == CLI_DONE ? write_further_targets(t, x) : status;
    }
    *out = t;
    return status;
}

void tombstones_route(const struct tombstones *t, struct sluice_record *r, struct batch_extras *x)
{
    const struct tombstone_line *line = t != NULL ? find_line(t, r->key, r->key_len) : NULL;
    if (line != NULL && line->targets != NULL) {
        tombstone_target_apply(line->targets, r, x);
    }
}

void tombstones_free(struct tombstones *t)
{
    if (t == NULL) {
        return;
    }
    cli_free(t->reply);
    strbuf_free(&t->shown);
    id_table_deinit(&t->lines);
    arena_deinit(&t->arena);
    free(t);
}
