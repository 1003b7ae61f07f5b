/* sluice put: a record per line.
 *
 * The input comes in large blocks, which the loop cuts into lines and puts; a producer that is full stops the cutting until it is writable again. */
#include "client/cli/records/input.h"

#include <errno.h>
#include <fcntl.h>
#include <regex.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/cli/lookup.h"
#include "client/cli/records/compressed_input.h"
#include "client/cli/records/json_input.h"
#include "client/cli/records/kafka_offsets.h"
#include "client/cli/records/record_input.h"
#include "client/cli/records/records_select.h"
#include "client/cli/records/tombstones.h"
#include "client/cli/records/unacked.h"
#include "client/common/lines.h"
#include "client/common/moment.h"
#include "client/lib/producer_limits.h"
#include "client/lib/timeouts.h"
#include "proto/util/err.h"

enum { PROGRESS_MS = 250, LIMITS_TOLD_S = 2, INTERRUPT_MS = 2000, LINE_MAX_BYTES = BATCH_RECORD_BYTES_MAX, REST_BYTES_MAX = 256 << 20 };

/* Lines that wait for their outcome at a time. A busy shard takes 1,000 a second: more of them could time out only because they were read too early. */
enum { WAITING_PER_S = 500, WAITING_MAX = 50000 };

enum { JSON_EXPANSION = 7 }; /* an escaped byte takes up to six, and there are other members */

struct putting {
    struct cli *cli;
    struct sluice_producer *producer;
    const char *key;
    regex_t regex;
    bool by_regex;
    bool deletes; /* each line is the partition key of a delete record */
    struct tombstones *tombstones; /* where the keys to delete are; may be NULL */
    struct json_input json_input;
    bool json;    /* each line is a record as `get --format json` prints it */
    struct record_input parsed;  /* the current line, with `json` */
    struct extras_buffer common; /* the extras of every record, without `json` */
    uint64_t key_seed, key_count;
    struct kafka_bases *kafka; /* NULL without --kafka-offsets, or after its failure */
    struct cli_input input;
    bool eof, has_begun;
    bool checked_formats; /* a record looked like JSON, so the stream's formats were requested */
    struct lines lines;
    const char *line; /* cut and not yet taken by the producer */
    size_t line_len;
    bool has_line;
    bool crlf, told_crlf; /* --crlf; a carriage return at a line's end was told of */
    struct unacked_lines *rest; /* with --rest: the lines for rest_fd; reading waits while they are too many */
    int rest_fd;
    /* Outcome. */
    uint64_t n_lines, acked, acked_bytes, first_failed, start_ns, unknown, throttled;
    int failed_code;
    enum sluice_outcome failed_outcome;
    char failed_text[256];
    bool stop, flushing, done;
    bool draws, told_limits; /* progress, on a terminal where nobody types */
    struct env_timer progress;
    uint64_t waiting_max; /* for the timeout */
    bool held;            /* so many wait: reading goes on when half of them are done */
    struct env_timer room;
    /* Ctrl-C: nothing more is read; what is under way gets a moment, or until the second one. */
    bool interrupted;
    struct env_signal signal;
    struct env_timer patience;
};

static void cut(struct putting *p);
static void finish_when_read(struct putting *p);

static uint64_t acked_per_s(const struct putting *p, uint64_t now)
{
    double s = (double)(now - p->start_ns) / 1e9;
    return s > 0 ? (uint64_t)((double)p->acked / s) : 0;
}

/* On a line of its own, also where progress is drawn. */
__attribute__((format(printf, 2, 3))) static void note(const struct putting *p, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fputs(p->draws ? "\r\033[Ksluice: " : "sluice: ", stderr);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
}

static uint64_t throttled(const struct putting *p)
{
    struct sluice_producer_stats s;
    sluice_producer_stats(p->producer, &s);
    return s.throttled;
}

/* A put that takes minutes rather than seconds should not keep the reason to itself. */
static void tell_limits(struct putting *p, uint64_t now)
{
    if (p->told_limits || now - p->start_ns < LIMITS_TOLD_S * 1000000000ull) {
        return;
    }
    const char *name = p->cli->words[0], *reason = producer_get_delay_reason(p->producer);
    if (reason != NULL) {
        p->told_limits = true;
        note(p, "writes to stream '%s' are delayed: %s", name, reason);
    } else if (throttled(p) > 0) {
        p->told_limits = true;
        note(p,
             "stream '%s' is throttling writes at 1 MiB/s or 1,000 records/s per shard. To check "
             "for a hot key, run 'sluice shard heat %s'. To remove the limits, run 'sluice stream "
             "update %s --limits off'",
             name, name, name);
    }
}

static void progress(struct env_timer *t)
{
    struct putting *p = container_of(t, struct putting, progress);
    uint64_t now = env_now_ns(p->cli->env);
    tell_limits(p, now);
    if (p->rest != NULL && !p->flushing) {
        cut(p); /* it may have waited for room there */
    }
    if (p->draws) {
        char bytes[32];
        fprintf(stderr, "\r%llu lines acknowledged, %s, %llu/s \033[K", (unsigned long long)p->acked, cli_bytes((double)p->acked_bytes, bytes),
                (unsigned long long)acked_per_s(p, now));
    }
    env_timer_start_ms(t, PROGRESS_MS);
}

/* ---- outcome --------------------------------------------------------------------------------------------------------------- */

static void fail_line(struct putting *p, uint64_t line, int code, enum sluice_outcome outcome, const char *message)
{
    p->unknown += outcome == SLUICE_UNKNOWN;
    if (p->first_failed == 0 || line < p->first_failed) {
        p->first_failed = line;
        p->failed_code = code;
        p->failed_outcome = outcome;
        snprintf(p->failed_text, sizeof p->failed_text, "%s", message);
    }
    p->stop = true; /* nothing more is read: what is under way is waited for */
    finish_when_read(p);
}

/* The record's user pointer is its line's number and length: no memory per line is needed. */
enum { LENGTH_BITS = 24 };
_Static_assert(LINE_MAX_BYTES < 1 << LENGTH_BITS && sizeof(void *) == 8, "both fit");
static void *line_tag(uint64_t line, size_t len) { return (void *)(uintptr_t)(line << LENGTH_BITS | len); }

static void room_again(struct env_timer *t) { cut(container_of(t, struct putting, room)); }

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct putting *p = r->producer_user;
    if (r->code == 0) {
        /* A blank line is acknowledged without having been sent. */
        if (p->kafka != NULL && r->attempts > 0 &&
            !kafka_offsets_print_result(p->kafka, (uint64_t)(uintptr_t)user >> LENGTH_BITS, r)) {
            kafka_offsets_close(p->kafka); /* the records are stored all the same */
            p->kafka = NULL;
        }
        if (p->rest != NULL) {
            unacked_acknowledge(p->rest, (uint64_t)(uintptr_t)user >> LENGTH_BITS);
        }
        p->acked++;
        p->acked_bytes += (uintptr_t)user & ((1 << LENGTH_BITS) - 1);
        if (p->held && !p->flushing && p->n_lines - p->acked <= p->waiting_max / 2) {
            p->held = false;
            env_timer_start_ms(&p->room, 0);
        }
    } else {
        fail_line(p, (uint64_t)(uintptr_t)user >> LENGTH_BITS, r->code, r->outcome, r->message);
    }
}

static void flushed(void *user)
{
    struct putting *p = user;
    p->done = true;
    env_stop(p->cli->env);
}

static void finish_when_read(struct putting *p)
{
    if (!p->flushing && (p->stop || (p->eof && !p->has_line))) {
        p->flushing = true;
        sluice_producer_flush(p->producer, flushed, p);
    }
}

static void patience_over(struct env_timer *t) { flushed(container_of(t, struct putting, patience)); }

static void on_interrupt(struct env_signal *s)
{
    struct putting *p = container_of(s, struct putting, signal);
    if (p->interrupted) {
        flushed(p);
        return;
    }
    p->interrupted = true;
    p->stop = true;
    env_timer_start_ms(&p->patience, INTERRUPT_MS);
    finish_when_read(p);
}

/* ---- lines to records ------------------------------------------------------------------------------------------------------ */

/* A key of its own for each record spreads them evenly. */
static size_t spread_key(struct putting *p, char out[16])
{
    uint64_t x = p->key_seed + p->key_count++ * 0x9e3779b97f4a7c15ull;
    for (int i = 0; i < 16; i++) {
        out[i] = "0123456789abcdef"[x >> (4 * i) & 15];
    }
    return 16;
}

/* The line without the carriage return that Windows puts before its end. That one is never part of a key. */
static size_t text_len(struct putting *p)
{
    bool cr = !p->json && !p->input.raw && p->line_len > 0 && p->line[p->line_len - 1] == '\r';
    if (cr && !p->crlf && !p->told_crlf) {
        p->told_crlf = true;
        note(p,
             "line %llu ends with a carriage return (a Windows line ending), which is stored in "
             "the record; use --crlf to remove it",
             (unsigned long long)p->n_lines + 1);
    }
    return p->line_len - cr;
}

/* Counts the current line, which is not sent. Without `err`, it counts as acknowledged. */
static void omit_line(struct putting *p, const char *err)
{
    char message[ERR_MAX];
    p->n_lines++;
    if (p->rest != NULL) {
        unacked_add(p->rest, p->line, p->line_len);
    }
    if (err == NULL) {
        put_done(&(struct sluice_put_result){.producer_user = p}, line_tag(p->n_lines, 0));
        return;
    }
    err_set(message, "the line %s", err);
    fail_line(p, p->n_lines, SLUICE_E_INVALID, SLUICE_REJECTED, message);
}

static void on_formats(const struct sluice_result *r, void *user)
{
    const Sluice__StreamInfo *s =
        r->code == 0 ? ((const Sluice__StreamReply *)r->reply)->stream : NULL;
    if (s != NULL && s->formats != NULL &&
        s->formats->values != SLUICE__RECORD_FORMATS__ENCODING__PLAIN) {
        note(user,
             "warning: the input is JSON, but stream '%s' declares encoded values, so its readers "
             "cannot decode these records. To copy records, use --format json with get and put",
             s->name);
    }
}

/* `get` prints decoded values, which are not what an encoded stream stores. */
static void check_formats(struct putting *p, const struct sluice_record *r)
{
    const char *data = r->data;
    if (!p->checked_formats && r->data_len > 0 &&
        (data[0] == '{' || data[0] == '[' || data[0] == '"')) {
        p->checked_formats = true;
        sluice_stream_describe(p->cli->client, p->cli->words[0], on_formats, p);
    }
}

static bool put_line(struct putting *p)
{
    char spread[16], err[ERR_MAX];
    p->held = p->n_lines - p->acked >= p->waiting_max;
    if (p->held) {
        return false;
    }
    if (p->rest != NULL && unacked_bytes(p->rest) > REST_BYTES_MAX) {
        return false;
    }
    size_t text = text_len(p);
    struct sluice_record r = {.data = p->line, .data_len = p->crlf ? text : p->line_len, .key = p->key};
    regmatch_t m[2] = {{.rm_so = 0, .rm_eo = (regoff_t)text}, {.rm_so = -1}};
    struct batch_extras x = p->common.extras;
    if (json_input_skips(&p->json_input, p->line, p->line_len)) {
        omit_line(p, NULL);
        return true;
    } else if (p->json) {
        record_input_free(&p->parsed);
        if (!record_input_parse_line(&p->parsed, p->line, p->line_len, err)) {
            omit_line(p, err);
            return true;
        }
        r = p->parsed.record;
        x = p->parsed.buffer.extras;
    } else if (p->deletes) {
        r = (struct sluice_record){.key = p->line, .key_len = text, .data = ""};
        tombstones_route(p->tombstones, &r, &x);
    } else if (p->key != NULL) {
        r.key_len = strlen(p->key);
    } else if (p->by_regex && regexec(&p->regex, p->line, 2, m, REG_STARTEND) == 0) {
        const regmatch_t *found = m[1].rm_so >= 0 ? &m[1] : &m[0];
        r.key = p->line + found->rm_so;
        r.key_len = (size_t)(found->rm_eo - found->rm_so);
    }
    if (r.key_len == 0 && !p->deletes) { /* also a line in which the expression finds nothing */
        r.key = spread;
        r.key_len = spread_key(p, spread);
    }
    check_formats(p, &r);
    int code = sluice_producer_put_extras(p->producer, &r, &x, put_done,
                                          line_tag(p->n_lines + 1, r.data_len));
    if (code == SLUICE_E_BUSY) {
        if (r.key == spread) {
            p->key_count--;
        }
        return false;
    }
    p->n_lines++;
    if (p->rest != NULL) {
        unacked_add(p->rest, p->line, p->line_len);
    }
    if (code != 0) {
        const char *message;
        sluice_producer_error(p->producer, &message);
        fail_line(p, p->n_lines, code, SLUICE_REJECTED, message);
    }
    return true;
}

static void check_first_block(struct putting *p, const char *data, size_t n)
{
    enum encoding_kind kind = input_encoding(&p->input);
    p->has_begun = true;
    const char *refusal = p->input.raw ? NULL : compressed_input_get_refusal(data, n);
    bool is_data = !p->json && !p->deletes && !p->input.raw;
    if (refusal != NULL || (is_data && !json_input_begin(&p->json_input, data, n))) {
        fail_line(p, 1, SLUICE_E_INVALID, SLUICE_REJECTED, refusal ? refusal : JSON_INPUT_REFUSAL);
    } else if (kind == ENCODING_UTF8) {
        note(p, "removed the byte order mark at the start of the input (use --raw to keep it)");
    } else if (kind != ENCODING_BYTES) {
        note(p, "converting the input from %s to UTF-8 (use --raw to keep the original bytes)",
             encoding_name(kind));
    }
}

/* The next line of the input into p->line, if there is one. False: it comes later. */
static bool read_line(struct putting *p)
{
    while (!p->has_line && !p->eof && !p->stop) {
        int got = lines_next(&p->lines, &p->line, &p->line_len);
        if (got < 0) {
            fail_line(p, p->n_lines + 1, SLUICE_E_TOO_LARGE, SLUICE_REJECTED,
                      p->lines.whole ? "the input exceeds the maximum record size"
                                     : "a line exceeds the maximum record size");
            return true;
        }
        p->has_line = got == 1;
        const char *data = NULL;
        size_t n = 0;
        enum input_status input = p->has_line ? INPUT_BLOCK : input_next(&p->input, &data, &n);
        if (input == INPUT_WAIT) {
            return false;
        } else if (input == INPUT_FAILED) {
            fail_line(p, p->n_lines + 1, SLUICE_E_INVALID, SLUICE_REJECTED, p->input.err);
            return true;
        } else if (input == INPUT_END) {
            p->eof = true;
            p->has_line = lines_last(&p->lines, &p->line, &p->line_len) == 1;
        } else if (!p->has_line) {
            lines_feed(&p->lines, data, n);
            if (!p->has_begun) {
                check_first_block(p, data, n);
            }
        }
    }
    return true;
}

/* Takes lines until the producer is full, the input waits, or something failed. */
static void cut(struct putting *p)
{
    while (!p->stop) {
        if (!read_line(p)) {
            return; /* the input is ready later */
        }
        if (p->stop || !p->has_line) {
            break;
        }
        if (!put_line(p)) {
            return; /* `writable` goes on, or `room_again`, or `progress` */
        }
        p->has_line = false;
    }
    finish_when_read(p);
}

static void input_ready(struct cli_input *i) { cut(container_of(i, struct putting, input)); }

static void writable(struct sluice_producer *producer, void *user)
{
    struct putting *p = user;
    const char *message;
    int code = sluice_producer_error(producer, &message);
    if (code != 0) {
        fail_line(p, p->n_lines + 1, code, SLUICE_REJECTED, message);
        return;
    }
    cut(p);
}

/* ---- what is missing ------------------------------------------------------------------------------------------------------- */

static void rest_ready(struct cli_input *i) { env_stop(i->env); }

/* What was not cut into lines yet, and what was not read. An interrupt ends reading, unless nobody has to be waited for. */
static bool write_unread(struct putting *p)
{
    const char *text;
    size_t n;
    struct stat file;
    bool good = !p->has_line || (cli_write(p->rest_fd, p->line, p->line_len) && cli_write(p->rest_fd, "\n", 1));
    while (good && lines_left(&p->lines, &text, &n) == 1) {
        good = cli_write(p->rest_fd, text, n);
    }
    bool waits = fstat(p->input.fd, &file) != 0 || !S_ISREG(file.st_mode);
    p->input.ready = rest_ready;
    for (enum input_status got = INPUT_BLOCK; good && !(p->interrupted && waits) && (got == INPUT_BLOCK || got == INPUT_WAIT);) {
        got = input_next(&p->input, &text, &n);
        if (got == INPUT_WAIT) {
            env_uv_run(p->cli->env);
        } else if (got == INPUT_BLOCK) {
            good = cli_write(p->rest_fd, text, n);
        } else if (got == INPUT_FAILED) {
            cli_error("%s", p->input.err);
        }
    }
    return good;
}

/* After a put that is not complete. */
static void write_rest(struct putting *p, const char *file)
{
    int64_t lines = unacked_write(p->rest, p->rest_fd);
    if (lines < 0 || !write_unread(p)) {
        cli_error("cannot write '%s': %s", file, strerror(errno));
        return;
    }
    fprintf(stderr,
            "  To resume, put the file '%s'. It contains %lld unacknowledged lines%s, followed by "
            "the unread input.\n",
            file, (long long)lines, p->unknown > 0 ? " (some of which may have been stored)" : "");
}

/* False: told on stderr. */
static bool open_rest(struct putting *p, const char *file)
{
    struct stat in, out;
    p->rest_fd = open(file, O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
    if (p->rest_fd < 0 || fstat(p->rest_fd, &out) != 0) {
        cli_error("cannot open '%s': %s", file, strerror(errno));
        return false;
    }
    if (fstat(p->input.fd, &in) == 0 && in.st_dev == out.st_dev && in.st_ino == out.st_ino) {
        cli_error("--rest: '%s' is the input file", file);
        return false;
    }
    if (S_ISREG(out.st_mode) && ftruncate(p->rest_fd, 0) != 0) {
        cli_error("cannot truncate '%s': %s", file, strerror(errno));
        return false;
    }
    p->rest = unacked_open();
    return true;
}

/* ---- the command ----------------------------------------------------------------------------------------------------------- */

static int report(struct putting *p)
{
    struct sluice_client_stats cs;
    sluice_client_stats(p->cli->client, &cs);
    double s = (double)(env_now_ns(p->cli->env) - p->start_ns) / 1e9;
    char bytes[32];
    if (p->draws) {
        fputs("\r\033[K", stderr);
    }
    if (p->cli->json) {
        json_t *first = p->first_failed != 0 ? json_integer((json_int_t)p->first_failed) : json_null();
        cli_print_json(json_pack("{s:s, s:I, s:I, s:I, s:f, s:o, s:I, s:I, s:I, s:b}", "stream", p->cli->words[0], "lines", (json_int_t)p->n_lines, "acknowledged",
                                 (json_int_t)p->acked, "bytes", (json_int_t)p->acked_bytes, "seconds", s, "first_not_acknowledged", first, "retries",
                                 (json_int_t)cs.retries, "throttled", (json_int_t)p->throttled, "unknown", (json_int_t)p->unknown, "interrupted", p->interrupted));
    }
    fprintf(stderr, "%llu %s%s acknowledged, %s in %.2f s (%llu/s)%s", (unsigned long long)p->acked,
            p->lines.whole ? "record" : "line", p->acked == 1 ? "" : "s",
            cli_bytes((double)p->acked_bytes, bytes), s, (unsigned long long)acked_per_s(p, env_now_ns(p->cli->env)), cs.retries > 0 ? "" : "\n");
    if (cs.retries > 0) {
        fprintf(stderr, ", %llu %s%s\n", (unsigned long long)cs.retries,
                cs.retries == 1 ? "retry" : "retries",
                p->throttled > 0 ? " (throttled)" : "");
    }
    if (p->interrupted) {
        fprintf(stderr,
                "interrupted: %llu of the %llu lines read were not acknowledged: %llu definitely "
                "not stored, %llu unknown\n",
                (unsigned long long)(p->n_lines - p->acked), (unsigned long long)p->n_lines,
                (unsigned long long)(p->n_lines - p->acked - p->unknown),
                (unsigned long long)p->unknown);
        return CLI_INTERRUPTED;
    }
    if (p->first_failed == 0) {
        return CLI_DONE;
    }
    char what[64];
    snprintf(what, sizeof what, "line %llu is the first unacknowledged line",
             (unsigned long long)p->first_failed);
    int status = cli_failed(p->cli, p->lines.whole ? "put" : what, p->failed_code,
                            p->failed_outcome, p->failed_text, "");
    uint64_t behind = p->acked + 1 - p->first_failed; /* all before it are */
    if (behind > 0 && p->rest == NULL) {
        fprintf(stderr,
                "  %llu later lines were stored in other shards. Use --rest FILE to save exactly "
                "the missing lines.\n",
                (unsigned long long)behind);
    }
    return p->unknown > 0 ? CLI_UNKNOWN : status;
}

/* Reads --format and the options for extras. Returns the exit status. */
static int parse_record_options(struct putting *p, struct cli *c)
{
    const char *format = cli_value(c, "format");
    p->json = format != NULL && strcmp(format, "json") == 0;
    if (format != NULL && !p->json && strcmp(format, "data") != 0) {
        return cli_usage(c, "--format: expected data or json");
    }
    return record_input_parse_options(c, p->json, &p->common) ? CLI_DONE : CLI_USAGE;
}

static int put(struct cli *c)
{
    struct putting *p = xcalloc(1, sizeof *p);
    p->cli = c;
    p->key = cli_value(c, "key");
    const char *re = cli_value(c, "key-regex"), *file = c->n_words > 1 ? c->words[1] : "-";
    uint64_t timeout_s;
    bool by_hash;
    p->deletes = cli_flag(c, "delete");
    if (parse_record_options(p, c) != CLI_DONE ||
        records_parse_search(c, "delete", &by_hash) != CLI_DONE) {
        return CLI_USAGE;
    }
    if (!cli_duration_in(c, "timeout", UNITS_SECOND_MS, 120, 0, 1000000000, &timeout_s)) {
        return CLI_USAGE;
    }
    if (re != NULL) {
        int rc = regcomp(&p->regex, re, REG_EXTENDED);
        if (rc != 0) {
            char why[ERR_MAX];
            regerror(rc, &p->regex, why, sizeof why);
            return cli_usage(c, "--key-regex: %s", why);
        }
        p->by_regex = true;
    }
    p->input = (struct cli_input){.fd = strcmp(file, "-") == 0 ? STDIN_FILENO : open(file, O_RDONLY | O_CLOEXEC), .raw = cli_flag(c, "raw"), .ready = input_ready};
    p->input.raw |= cli_flag(c, "whole") && !p->json;
    p->crlf = cli_flag(c, "crlf");
    if (p->crlf && p->input.raw) {
        return cli_usage(c, "--crlf cannot be combined with --raw");
    }
    p->crlf = p->crlf || p->deletes; /* a carriage return is never part of a key */
    if (p->input.fd < 0) {
        return cli_error("cannot open '%s': %s%s", file, strerror(errno),
                         errno != EACCES ? cli_command_advice(c->command) : "");
    }
    const char *rest = cli_value(c, "rest");
    if ((rest != NULL && !open_rest(p, rest)) || !cli_open(c)) {
        return CLI_FAILED;
    }
    p->key_seed = env_random_u64(c->env);
    p->kafka = kafka_offsets_open(c);
    p->input.env = c->env;
    p->json_input.is_declared =
        p->json || (!p->deletes && !p->input.raw && json_input_is_named(file));
    lines_init(&p->lines, (size_t)LINE_MAX_BYTES * (p->json ? JSON_EXPANSION : 1));
    p->lines.whole = cli_flag(c, "whole");
    bool typed = isatty(p->input.fd) == 1;
    p->draws = isatty(STDERR_FILENO) == 1 && !typed;
    if (typed) {
        note(p, "type %s; press Ctrl-D to finish",
             p->lines.whole ? "the record" : "one record per line");
    }
    int status = p->deletes && !by_hash
                     ? tombstones_prepare(c, &p->input, &p->common.extras, &p->tombstones)
                     : CLI_DONE;
    input_open(&p->input);
    if (status != CLI_DONE) {
        if (rest != NULL) {
            write_rest(p, rest);
        }
        _exit(status);
    }
    p->start_ns = env_now_ns(c->env);
    client_set_builtin_timeouts(c->client, cli_value(c, "timeout") == NULL);
    p->waiting_max = timeout_s == 0 ? UINT64_MAX : min_u64(timeout_s * WAITING_PER_S, WAITING_MAX);
    const struct sluice_producer_options o = {.writable = writable, .user = p, .delivery_timeout_ms = timeout_s == 0 ? UINT64_MAX : timeout_s * 1000, .stop_at_failure = true,
                                              .zstd = cli_flag(c, "zstd")};
    int code = sluice_producer_open(c->client, c->words[0], &o, &p->producer);
    if (code != 0) {
        return cli_failed(c, "put", code, SLUICE_REJECTED, "", "");
    }
    env_timer_init(c->env, &p->progress, progress);
    env_timer_start_ms(&p->progress, PROGRESS_MS);
    env_timer_init(c->env, &p->patience, patience_over);
    env_timer_init(c->env, &p->room, room_again);
    if (env_signal_start(c->env, &p->signal, SIGINT, on_interrupt) != 0) {
        signal(SIGINT, SIG_DFL);
    }
    cut(p);
    while (!p->done) {
        env_uv_run(c->env);
    }
    env_timer_close(&p->progress);
    env_timer_close(&p->patience);
    env_timer_close(&p->room);
    env_signal_stop(c->env, &p->signal);
    p->flushing = true; /* what ends now starts nothing any more */
    p->throttled = throttled(p);
    sluice_producer_close(p->producer); /* tells the outcome of what is still under way */
    status = report(p);
    if (rest != NULL && status != CLI_DONE) {
        write_rest(p, rest);
    }
    if (p->input.job_running) {
        /* The helper may wait for input that never comes. */
        fflush(stdout);
        _exit(status);
    }
    if (p->by_regex) {
        regfree(&p->regex);
    }
    record_input_free(&p->parsed);
    tombstones_free(p->tombstones);
    kafka_offsets_close(p->kafka);
    extras_buffer_free(&p->common);
    unacked_close(p->rest);
    lines_deinit(&p->lines);
    input_close(&p->input);
    if (p->input.fd != STDIN_FILENO) {
        close(p->input.fd);
    }
    cli_close(c); /* the producer's memory goes with the loop's last turn, p after it */
    free(p);
    return status;
}

const struct cli_command cli_put_command = {
    "put",
    NULL,
    "STREAM [FILE|-]",
    1,
    2,
    "Write each line of a file or standard input as a record. Failed writes are retried without "
    "creating duplicates, and each shard receives its lines in input order. Without a key, lines "
    "are spread evenly over the shards. On Ctrl-C, the command stops reading and reports which "
    "lines were acknowledged.",
    {{"key", "KEY", "partition key for all records"},
     {"key-regex", "REGEX",
      "extract the key from each line with this extended regular expression: the first group, or "
      "the whole match if there is no group"},
     {"delete", NULL,
      "treat each line as a key, and write a delete record (empty data) for it"},
     {"search", "all|hash",
      "with --delete: read the stream to find each key's partitions (default), or assume that the "
      "key is where this command would write it"},
     {"null", NULL, "with --delete: write null values, which are tombstones for Kafka clients"},
     {"header", "NAME[=VALUE]", "add a header to each record; can be repeated", CLI_REPEATABLE},
     {"timestamp", "TIME", "set the producer timestamp of each record: " MOMENT_FORMS},
     {"format", "data|json",
      "each line is a record's data (default), or a whole record as 'get --format json' prints it"},
     {"whole", NULL, "write the whole input as one record, byte for byte"},
     {"kafka-offsets", NULL,
      "for each acknowledged line, print its number, a tab and Kafka's PARTITION:OFFSET"},
     {"timeout", "DURATION", "stop retrying a line after this time (default 2m; 0: never)"},
     {"rest", "FILE",
      "save the unacknowledged lines and the unread input to this file. To resume, use that file "
      "as the input"},
     {"zstd", NULL, "compress with zstd instead of LZ4"},
     {"crlf", NULL, "lines end with CR LF; remove both characters"},
     {"raw", NULL, "store each line as it is, even in UTF-16, formatted JSON or blank JSON lines"}},
    put};
