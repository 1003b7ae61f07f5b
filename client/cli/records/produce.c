/* sluice produce: reads records from standard input and writes each one's outcome to standard
 * output, so that any program can put records through a pipe.
 *
 * Outcomes are written in input order. Reading pauses while too many records are pending or the
 * output is not being read. Helper threads serve both pipes, so the event loop never blocks. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/cli/records/input.h"
#include "client/common/lines.h"
#include "client/publisher/core.h"

enum {
    BYTES_MAX = 64 << 20,
    OUT_BYTES = 256 << 10,
    OUT_LINE = 512,
    FRAME_HEADER = 8,
    KEY_BYTES = 16
};

struct produce_slot {
    struct sluice_put_result result;
    char *message; /* error message if the put failed, malloc'ed */
    size_t size;
    bool ended;
};

struct produce_context {
    struct cli *cli;
    struct sluice_publisher_stream *stream;
    struct core_counts counts;
    /* Input. */
    struct cli_input input;
    bool framed, keyed, eof, waits;
    struct lines lines;
    struct {
        char *data;
        size_t len, pos, cap;
    } frames; /* buffered input in --frames mode */
    uint64_t number, key_seed;
    char failed[160]; /* error that stopped reading, or "" */
    /* Ring of the records whose outcome has not been written yet. */
    struct produce_slot *slots;
    uint64_t n_slots, first, n;
    size_t bytes;
    /* Output, double-buffered: `text` is filled while `writing` is written. */
    char *text, *writing;
    size_t text_len, writing_len;
    struct env_job job;
    bool writes, broken;
    int write_errno; /* errno of the failed write */
    struct env_task task;
    uint64_t rejected, unknown;
};

/* ---- outcomes ---- */

static void on_task(struct env_task *t);

static void schedule_task(struct produce_context *p)
{
    env_defer(p->cli->env, &p->task, on_task);
}

static void on_put_done(const struct sluice_put_result *r, void *user)
{
    struct produce_context *p = r->producer_user;
    struct produce_slot *s = user;
    s->result = *r;
    s->message = r->code != 0 ? xstrdup(r->message) : NULL;
    s->ended = true;
    p->rejected += r->outcome == SLUICE_REJECTED;
    p->unknown += r->outcome == SLUICE_UNKNOWN;
    schedule_task(p);
}

static void format_outcome(struct produce_context *p, struct produce_slot *s)
{
    const struct sluice_put_result *r = &s->result;
    char *out = p->text + p->text_len, sequence[SEQNO_TEXT_MAX], sub_sequence[16] = "";
    int n;
    if (r->code == 0) {
        sluice_put_sequence(r, sequence);
        if (r->aggregated) {
            snprintf(sub_sequence, sizeof sub_sequence, " %u", r->sub_sequence);
        }
        n = snprintf(out, OUT_LINE, "done %u %s %u%s\n", r->shard, sequence, r->attempts,
                     sub_sequence);
    } else {
        for (char *c = s->message; *c != '\0'; c++) {
            *c = *c == '\n' ? ' ' : *c;
        }
        n = snprintf(out, OUT_LINE, "%s %s %u %.400s\n",
                     r->outcome == SLUICE_UNKNOWN ? "unknown" : "rejected",
                     sluice_error_name(r->code), r->attempts,
                     s->message[0] != '\0' ? s->message : sluice_error_text(r->code));
    }
    p->text_len += (size_t)n;
    p->bytes -= s->size;
    free(s->message);
    *s = (struct produce_slot){0};
}

/* Writes the output buffer to standard output. Runs on a helper thread. */
static void write_text(struct env_job *j)
{
    struct produce_context *p = container_of(j, struct produce_context, job);
    if (!cli_write(STDOUT_FILENO, p->writing, p->writing_len)) {
        p->write_errno = errno;
        p->broken = true;
    }
}

static void on_written(struct env_job *j)
{
    struct produce_context *p = container_of(j, struct produce_context, job);
    p->writes = false;
    schedule_task(p);
}

static void flush_outcomes(struct produce_context *p)
{
    while (p->n > 0 && p->slots[p->first].ended && p->text_len + OUT_LINE <= OUT_BYTES) {
        format_outcome(p, &p->slots[p->first]);
        p->first = (p->first + 1) % p->n_slots;
        p->n--;
    }
    if (p->text_len > 0 && !p->writes) {
        char *text = p->text;
        p->text = p->writing;
        p->writing = text;
        p->writing_len = p->text_len;
        p->text_len = 0;
        p->writes = true;
        env_job_submit(p->cli->env, ENV_QUEUE_SYNC, &p->job, write_text, on_written);
    }
}

/* ---- records ---- */

struct produce_record {
    const char *key, *data;
    size_t key_len, data_len;
};

/* Parses the next input line into *r. Returns 1 for a record, 0 if more input is needed, or -1 if
 * the line is invalid. */
static int next_line(struct produce_context *p, struct produce_record *r)
{
    int got = lines_next(&p->lines, &r->data, &r->data_len);
    if (got == 0 && p->eof) {
        got = lines_last(&p->lines, &r->data, &r->data_len);
    }
    const char *tab = got > 0 && p->keyed ? memchr(r->data, '\t', r->data_len) : NULL;
    if (tab != NULL) {
        r->key = r->data;
        r->key_len = (size_t)(tab - r->data);
        r->data = tab + 1;
        r->data_len -= r->key_len + 1;
    }
    if (got < 0 || (got > 0 && p->keyed && tab == NULL)) {
        snprintf(p->failed, sizeof p->failed,
                 got < 0 ? "line %llu is too long" : "line %llu has no tab after its key",
                 (unsigned long long)p->number + 1);
        return -1;
    }
    return got;
}

static uint32_t big_endian(const char *p)
{
    return __builtin_bswap32(get_u32(p));
}

static int next_frame(struct produce_context *p, struct produce_record *r)
{
    const char *at = p->frames.data + p->frames.pos;
    size_t left = p->frames.len - p->frames.pos;
    if (left >= FRAME_HEADER) {
        r->key_len = big_endian(at);
        r->data_len = big_endian(at + 4);
        if (r->key_len > BATCH_KEY_MAX || r->data_len > BATCH_RECORD_BYTES_MAX) {
            snprintf(p->failed, sizeof p->failed,
                     "record %llu has invalid key and data lengths: %zu and %zu bytes",
                     (unsigned long long)p->number + 1, r->key_len, r->data_len);
            return -1;
        }
    }
    if (left < FRAME_HEADER || left - FRAME_HEADER < r->key_len + r->data_len) {
        if (p->eof && left > 0) {
            snprintf(p->failed, sizeof p->failed, "the input ends in the middle of record %llu",
                     (unsigned long long)p->number + 1);
            return -1;
        }
        return 0;
    }
    r->key = at + FRAME_HEADER;
    r->data = r->key + r->key_len;
    p->frames.pos += FRAME_HEADER + r->key_len + r->data_len;
    return 1;
}

static void feed_input(struct produce_context *p, const char *data, size_t n)
{
    if (!p->framed) {
        lines_feed(&p->lines, data, n);
        return;
    }
    size_t left = p->frames.len - p->frames.pos;
    if (left > 0) {
        memmove(p->frames.data, p->frames.data + p->frames.pos, left);
    }
    if (left + n > p->frames.cap) {
        p->frames.cap = 2 * (left + n);
        p->frames.data = xrealloc(p->frames.data, p->frames.cap);
    }
    memcpy(p->frames.data + left, data, n);
    p->frames.pos = 0;
    p->frames.len = left + n;
}

static void put_record(struct produce_context *p, const struct produce_record *record)
{
    struct produce_slot *s = &p->slots[(p->first + p->n) % p->n_slots];
    char generated_key[KEY_BYTES + 1];
    struct batch_record r = {.key = (const uint8_t *)record->key,
                             .key_len = (uint32_t)record->key_len,
                             .data = (const uint8_t *)record->data,
                             .data_len = (uint32_t)record->data_len};
    if (r.key_len == 0) { /* a unique key per record spreads the records evenly over the shards */
        snprintf(generated_key, sizeof generated_key, "%016llx",
                 (unsigned long long)(p->key_seed + p->number * 0x9e3779b97f4a7c15ull));
        r.key = (const uint8_t *)generated_key;
        r.key_len = KEY_BYTES;
    }
    p->number++;
    p->n++;
    s->size = record->key_len + record->data_len;
    p->bytes += s->size;
    core_put(p->stream, &r, NULL, NULL, on_put_done, s, env_now_ns(p->cli->env));
}

/* ---- the loop ---- */

static void input_ready(struct cli_input *i)
{
    schedule_task(container_of(i, struct produce_context, input));
}

static void read_more(struct produce_context *p)
{
    struct produce_record r = {0};
    while (!p->broken && p->failed[0] == '\0' && p->n < p->n_slots && p->bytes < BYTES_MAX) {
        int got = p->framed ? next_frame(p, &r) : next_line(p, &r);
        if (got > 0) {
            put_record(p, &r);
            r = (struct produce_record){0};
            continue;
        }
        if (got < 0 || p->eof) {
            return;
        }
        const char *data;
        size_t n;
        switch (input_next(&p->input, &data, &n)) {
        case INPUT_BLOCK:
            feed_input(p, data, n);
            break;
        case INPUT_WAIT:
            return;
        case INPUT_FAILED:
            snprintf(p->failed, sizeof p->failed, "%.159s", p->input.err);
            return;
        case INPUT_END:
            p->eof = true;
            break;
        }
    }
}

static void on_task(struct env_task *t)
{
    struct produce_context *p = container_of(t, struct produce_context, task);
    flush_outcomes(p);
    read_more(p);
    bool finished = p->failed[0] != '\0' || (p->eof && p->n == 0);
    if (p->broken || (finished && p->n == 0 && p->text_len == 0 && !p->writes)) {
        env_stop(p->cli->env);
    }
}

static void run_loop(struct produce_context *p, uint64_t timeout_s, uint64_t aggregate)
{
    struct cli *c = p->cli;
    const struct publisher_core_options o = {.lifetime_ms = timeout_s * 1000,
                                             .zstd = cli_flag(c, "zstd"),
                                             .aggregate_bytes = (uint32_t)aggregate,
                                             .user = p};
    p->input =
        (struct cli_input){.env = c->env, .fd = STDIN_FILENO, .raw = true, .ready = input_ready};
    p->slots = xcalloc(p->n_slots, sizeof *p->slots);
    p->text = xmalloc(OUT_BYTES);
    p->writing = xmalloc(OUT_BYTES);
    p->key_seed = env_random_u64(c->env);
    p->stream = core_stream_new(core_open(c->client, &o, &p->counts), c->words[0]);
    input_open(&p->input);
    lines_init(&p->lines, BATCH_RECORD_BYTES_MAX);
    schedule_task(p);
    env_uv_run(c->env);
}

static int run_produce(struct cli *c)
{
    struct produce_context *p = xcalloc(1, sizeof *p);
    uint64_t timeout_s, aggregate;
    p->cli = c;
    p->framed = cli_flag(c, "frames");
    p->keyed = cli_flag(c, "keyed");
    if (!cli_named(c, 0, "STREAM") ||
        !cli_duration_in(c, "timeout", UNITS_SECOND_MS, 0, 1, 1000000000, &timeout_s) ||
        !cli_number(c, "unanswered", 65536, 1, 1 << 20, &p->n_slots) ||
        !cli_size(c, "aggregate", 0, 0, 1 << 20, &aggregate)) {
        return CLI_USAGE;
    }
    if (p->framed && p->keyed) {
        return cli_usage(c, "--keyed cannot be combined with --frames: a frame always has a key");
    }
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    run_loop(p, timeout_s, aggregate);
    int status = p->unknown > 0 ? CLI_UNKNOWN : p->rejected > 0 ? CLI_FAILED : CLI_DONE;
    if (p->broken) {
        status = p->write_errno == EPIPE
                     ? CLI_FAILED
                     : cli_error("produce: cannot write the outcomes: %s; records without an "
                                 "outcome may have been stored",
                                 strerror(p->write_errno));
    } else if (p->failed[0] != '\0') {
        status = cli_error("produce: %s; the rest of the input was not read", p->failed);
    }
    fflush(stdout);
    _exit(status); /* a helper thread may be blocked on input that never arrives */
}

const struct cli_command cli_produce_command = {
    "produce",
    NULL,
    "STREAM",
    1,
    1,
    "Write records from a program and report each outcome. Records are read from standard input, "
    "and outcomes are written to standard output in input order: 'done SHARD SEQUENCE ATTEMPTS', "
    "'rejected ERROR ATTEMPTS MESSAGE' (definitely not stored) or 'unknown ERROR ATTEMPTS "
    "MESSAGE'. A program without a client library can start this command and keep both pipes open. "
    "It must read outcomes while it writes records, or both sides will block.",
    {{"keyed", NULL,
      "each line is a partition key, a tab and the data. By default, the whole line is data, and "
      "records are spread evenly"},
     {"frames", NULL,
      "read frames instead of lines: the key length and data length (4 bytes each, big-endian), "
      "then the key and the data. Records with an empty key are spread evenly"},
     {"unanswered", "N", "stop reading while N records await an outcome (default 65536)"},
     {"timeout", "DURATION", "stop retrying a record after this time (default 2m)"},
     {"zstd", NULL, "compress with zstd instead of LZ4"},
     {"aggregate", "SIZE",
      "aggregate records up to this size (default 0: no aggregation). The last field of 'done' is "
      "then the record's index in its aggregate"}},
    run_produce};
