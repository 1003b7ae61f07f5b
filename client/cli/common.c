/* What the commands share: the loop, requests, output. */
#include "client/cli/cli.h"
#include "client/cli/existing.h"
#include "client/cli/kafka_terms.h"

#include <stdarg.h>
#include <stdlib.h>
#include <time.h>

#include "client/cli/account.h"
#include "client/cli/printable.h"
#include "client/cli/request_busy.h"
#include "client/cli/selection.h"
#include "client/common/moment.h"
#include "client/common/rows/row_time.h"
#include "client/lib/limit_warning.h"
#include "client/lib/timeouts.h"
#include "client/lib/zone_warning.h"
#include "proto/utf8.h"
#include "proto/util/calendar.h"
#include "proto/version.h"

int cli_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text;
    sluice_assert(vasprintf(&text, format, args) >= 0);
    va_end(args);
    cli_print_diagnostic("sluice: %s", text);
    free(text);
    return CLI_FAILED;
}

int cli_failed(struct cli *c, const char *what, int code, enum sluice_outcome outcome, const char *message, const char *hint)
{
    char missing[CLI_MISSING_MAX];
    bool of_key = code == SLUICE_E_KEY_NOT_FOUND || code == SLUICE_E_KEY_DISABLED ||
                  code == SLUICE_E_KEY_STATE;
    bool alone = code == SLUICE_E_NOT_FOUND || (of_key && message[0] != '\0');
    if (alone) { /* the code's text would only say the same of anything */
        cli_print_diagnostic("sluice: %s: %s", what, code == SLUICE_E_NOT_FOUND ? cli_missing(c, message, missing) : message);
    } else {
        char exists[160];
        message = strcmp(message, sluice_error_text(code)) == 0 ? "" : message;
        if (code == SLUICE_E_EXISTS && message[0] == '\0' && c->n_words > 0) {
            snprintf(exists, sizeof exists, "%.128s", c->words[c->n_words - 1]);
            message = exists;
        }
        cli_print_diagnostic("sluice: %s: %s%s%s%s", what, sluice_error_text(code), message[0] != '\0' ? " (" : "", message, message[0] != '\0' ? ")" : "");
    }
    hint = code == SLUICE_E_UNAUTHENTICATED && hint[0] == '\0' ? cli_get_login_hint() : hint;
    if (hint[0] != '\0') {
        cli_print_diagnostic("  %s", hint);
    }
    if (outcome == SLUICE_UNKNOWN) {
        fputs("  The outcome is unknown: the request may have been applied.\n", stderr);
    }
    return outcome == SLUICE_UNKNOWN ? CLI_UNKNOWN : CLI_FAILED;
}

/* ---- the loop -------------------------------------------------------------------------------------------------------------- */

/* Explains a wait for a limit, or while no node is connected. */
static void trouble(void *user, const char *address, const char *why)
{
    struct cli *c = user;
    struct sluice_client_stats stats = {0};
    if (address[0] == '\0' || (c->client != NULL && zone_take_warning(c->client) != NULL)) {
        cli_error("%s", why);
        return;
    }
    if (c->client != NULL) {
        sluice_client_stats(c->client, &stats);
    }
    bool is_limit = c->client != NULL && limit_warning_take(c->client) != NULL;
    if (is_limit || stats.connects == stats.connections_lost) {
        fprintf(stderr, "sluice: %s: %s; retrying\n", address, why);
        if ((c->endpoints == NULL || c->endpoints[0] == '\0') && strstr(why, "refused") != NULL) {
            fputs("  Start a local cluster with 'sluice dev', or select a cluster with --endpoint "
                  "or SLUICE_ENDPOINTS.\n",
                  stderr);
        }
    }
}

static void print_rewind(void *user, const char *message)
{
    (void)user;
    fprintf(stderr, "sluice: %s\n", message);
}

bool cli_open_loop(struct cli *c)
{
    return c->env != NULL || env_uv_open(&c->env) == 0 || (cli_error("cannot open an event loop"), false);
}

/* Returns the end of the error message for an invalid endpoint list, which may be empty. */
static const char *endpoint_list_advice(const char *list)
{
    if (list == NULL) {
        return "";
    }
    if (strstr(list, "://") != NULL) {
        return "\n  Use the address of the native API, such as 127.0.0.1:4570, not a URL.";
    }
    if (strpbrk(list, " \t\r\n") != NULL) {
        return "\n  Remove the whitespace.";
    }
    return strstr(list, "::") != NULL && strchr(list, '[') == NULL
               ? "\n  Put an IPv6 address in brackets, as in [::1]:4570."
               : "";
}

bool cli_open(struct cli *c)
{
    if (c->client != NULL) {
        return true;
    }
    if (!cli_open_loop(c)) {
        return false;
    }
    struct sluice_client_options o = {.endpoints = c->endpoints, .agent = "sluice-cli/" SLUICE_VERSION, .call_timeout_ms = 15000, .trouble = trouble, .user = c};
    o.rewound = print_rewind;
    o.account = cli_get_account(c);
    sluice_client_environment(&o);
    int code = sluice_client_open(c->env, &o, &c->client);
    if (code == SLUICE_E_INVALID) {
        cli_error("invalid endpoint list '%s': expected HOST:PORT,...%s", c->endpoints,
                  endpoint_list_advice(c->endpoints));
    } else if (code == 0) {
        client_set_builtin_timeouts(c->client, true);
    }
    return code == 0;
}

static void client_closed(void *user)
{
    struct cli *c = user;
    c->closed = true;
    env_stop(c->env);
}

void cli_close(struct cli *c)
{
    if (c->client != NULL) {
        sluice_client_close(c->client, client_closed, c);
        while (!c->closed) {
            env_uv_run(c->env);
        }
        c->client = NULL;
    }
    if (c->env != NULL) {
        env_uv_close(c->env);
        c->env = NULL;
    }
}

struct sleep { struct env_timer timer; bool over; };

static void sleep_over(struct env_timer *t)
{
    struct sleep *s = container_of(t, struct sleep, timer);
    s->over = true;
    env_stop(t->env);
}

void cli_sleep(struct cli *c, unsigned ms)
{
    struct sleep s = {0};
    env_timer_init(c->env, &s.timer, sleep_over);
    env_timer_start_ms(&s.timer, ms);
    while (!s.over) {
        env_uv_run(c->env);
    }
    env_timer_close(&s.timer);
}

/* ---- requests -------------------------------------------------------------------------------------------------------------- */

struct asked {
    struct cli *cli;
    bool done;
    int code;
    enum sluice_reason reason;
    enum sluice_outcome outcome;
    char message[SLUICE_MESSAGE_MAX], hint[256];
    ProtobufCMessage *reply;
};

static void answered(const struct sluice_result *r, void *user)
{
    struct asked *a = user;
    a->done = true;
    a->code = r->code;
    a->reason = r->reason;
    a->outcome = r->outcome;
    snprintf(a->message, sizeof a->message, "%s", r->message);
    snprintf(a->hint, sizeof a->hint, "%s", r->hint);
    if (r->reply != NULL) {
        size_t n = protobuf_c_message_get_packed_size(r->reply);
        uint8_t *packed = xmalloc(n + 1);
        protobuf_c_message_pack(r->reply, packed);
        a->reply = protobuf_c_message_unpack(r->reply->descriptor, NULL, n, packed);
        free(packed);
    }
    env_stop(a->cli->env);
}

static void ask(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message, const struct sluice_call_options *o, struct asked *a)
{
    *a = (struct asked){.cli = c};
    int code = sluice_call(c->client, kind, message, o, answered, a);
    sluice_assert(code == 0);
    while (!a->done) {
        env_uv_run(c->env);
    }
    /* An older node takes a request that it does not know for one between nodes. */
    bool bare = a->message[0] == '\0' || strcmp(a->message, sluice_error_text(a->code)) == 0;
    if (a->reason == SLUICE_REASON_NODES_ONLY || (a->code == SLUICE_E_NOT_SUPPORTED && bare)) {
        a->code = SLUICE_E_NOT_SUPPORTED;
        snprintf(a->message, sizeof a->message,
                 "a node runs a version without this request: upgrade all nodes first");
    }
}

int cli_ask(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message, const struct sluice_call_options *o, void *reply_out,
            char *message_out, size_t message_size)
{
    struct asked a;
    ask(c, kind, message, o, &a);
    *(ProtobufCMessage **)reply_out = a.reply;
    if (message_out != NULL) {
        snprintf(message_out, message_size, "%s", a.message);
    }
    return a.code;
}

static int request(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message,
                   const struct sluice_call_options *o, int expected, void *reply_out)
{
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    struct asked a;
    ask(c, kind, message, o, &a);
    while (expected == SLUICE_E_BUSY && a.code == SLUICE_E_BUSY) {
        fprintf(stderr, "%s\n", a.message);
        cli_sleep(c, 200);
        ask(c, kind, message, o, &a);
    }
    if (expected == SLUICE_E_REFUSED && a.code == SLUICE_E_REFUSED) {
        return CLI_REFUSED;
    }
    if (cli_accepts_existing(c, a.code, a.reason)) {
        return CLI_EXISTS;
    }
    if (a.code != 0) {
        char what[64];
        snprintf(what, sizeof what, "%s%s%s", c->command->noun, c->command->verb != NULL ? " " : "", c->command->verb != NULL ? c->command->verb : "");
        /* The controller's limits have this code, too, but its text is about records. */
        if (a.code == SLUICE_E_TOO_LARGE && a.hint[0] == '\0' && a.message[0] != '\0') {
            return cli_error("%s: %s", what, a.message);
        }
        return cli_failed(c, what, a.code, a.outcome, a.message, a.hint);
    }
    *(ProtobufCMessage **)reply_out = a.reply;
    return 0;
}

int cli_request(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message,
                const struct sluice_call_options *o, void *reply_out)
{
    return request(c, kind, message, o, 0, reply_out);
}

int cli_request_unless_refused(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message,
                               void *reply_out)
{
    return request(c, kind, message, NULL, SLUICE_E_REFUSED, reply_out);
}

int cli_request_while_busy(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message,
                           const struct sluice_call_options *o, void *reply_out)
{
    struct sluice_call_options options = *o;
    options.no_busy_wait = true;
    return request(c, kind, message, &options, SLUICE_E_BUSY, reply_out);
}

void cli_free(void *message)
{
    if (message != NULL) {
        protobuf_c_message_free_unpacked(message, NULL);
    }
}

int cli_describe(struct cli *c, const char *stream, Sluice__StreamReply **reply)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)stream;
    m.leaders = true;
    int status = cli_request(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, reply);
    sluice_assert(status != 0 || *reply != NULL);
    if (status == 0 && (*reply)->stream == NULL) {
        cli_free(*reply);
        return cli_error("the node's reply contains no stream");
    }
    return status;
}

/* The end of each shard, asked of its leader. */
struct ends { struct cli *cli; size_t waiting; };
struct end { struct ends *all; Sluice__ShardInfo *shard; };

static void end_known(const struct sluice_result *r, void *user)
{
    struct end *e = user;
    if (r->code == 0) {
        const Sluice__PositionReply *p = (const Sluice__PositionReply *)r->reply;
        e->shard->first_offset = p->first_offset;
        e->shard->end_offset = p->offset;
        e->shard->unstable = p->unstable;
        e->shard->bytes_behind = p->bytes_behind;
    }
    if (--e->all->waiting == 0) {
        env_stop(e->all->cli->env);
    }
}

static void on_compacted_start(const struct sluice_result *r, void *user)
{
    struct end *e = user;
    e->shard->absent = CLI_NO_OFFSET;
    if (r->code == 0) {
        const Sluice__PositionReply *p = (const Sluice__PositionReply *)r->reply;
        e->shard->first_offset = p->offset;
        if (p->end_offset > e->shard->end_offset) {
            e->shard->end_offset = p->end_offset;
            e->shard->unstable = p->unstable;
        }
        e->shard->absent = p->absent;
    }
    if (--e->all->waiting == 0) {
        env_stop(e->all->cli->env);
    }
}

/* Queries the end of each shard, or else the start of each that may have compacted records. */
static void query_shards(struct cli *c, Sluice__StreamInfo *s, bool ends)
{
    struct ends all = {.cli = c};
    struct end *each = xcalloc(s->n_shards + 1, sizeof *each);
    for (size_t i = 0; i < s->n_shards; i++) {
        uint64_t first = s->shards[i]->first_offset;
        if (!ends && (first == 0 || first == CLI_NO_OFFSET)) {
            continue;
        }
        Sluice__Position m = SLUICE__POSITION__INIT;
        m.shard = s->shards[i]->shard;
        m.kind = ends ? SLUICE__POSITION__KIND__LATEST : SLUICE__POSITION__KIND__TRIM_HORIZON;
        m.accepts = BATCH_ACCEPTS_SPARSE;
        const struct sluice_call_options o = {.stream = s->name, .shard = m.shard, .timeout_ms = 2000};
        each[i] = (struct end){.all = &all, .shard = s->shards[i]};
        if (ends) {
            s->shards[i]->first_offset = s->shards[i]->end_offset = CLI_NO_OFFSET;
            s->shards[i]->absent = 0;
        }
        if (sluice_call(c->client, FRAME_POSITION, &m.base, &o,
                        ends ? end_known : on_compacted_start, &each[i]) == 0) {
            all.waiting++;
        }
    }
    while (all.waiting > 0) {
        env_uv_run(c->env);
    }
    free(each);
}

void cli_ask_ends(struct cli *c, Sluice__StreamInfo *s)
{
    query_shards(c, s, true);
    if (s->topic != NULL) {
        query_shards(c, s, false);
    }
}

bool cli_records(const Sluice__StreamInfo *s, uint64_t *n)
{
    bool known = true;
    *n = 0;
    for (size_t i = 0; i < s->n_shards; i++) {
        const Sluice__ShardInfo *sh = s->shards[i];
        uint64_t absent = sh->absent != CLI_NO_OFFSET ? sh->absent : 0;
        known = known && sh->end_offset != CLI_NO_OFFSET && sh->absent != CLI_NO_OFFSET;
        *n += sh->unstable + sh->end_offset - min_u64(sh->first_offset + absent, sh->end_offset);
    }
    return known;
}

bool cli_wait_active(struct cli *c, const char *stream, unsigned ms)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)stream;
    m.leaders = m.omit_closed = true;
    uint64_t end = env_clock_ns(c->env) + ms * 1000000ull;
    while (env_clock_ns(c->env) < end) {
        Sluice__StreamReply *reply;
        int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply, NULL, 0);
        bool active = code == 0 && reply->stream != NULL && reply->stream->status == SLUICE__STREAM_INFO__STATUS__ACTIVE;
        for (size_t i = 0; active && i < reply->stream->n_shards; i++) {
            active = !reply->stream->shards[i]->open || reply->stream->shards[i]->leader != 0;
        }
        cli_free(reply);
        if (active) {
            return true;
        }
        cli_sleep(c, 30);
    }
    return false;
}

/* Over? The shard of the request is closed and the stream active, or it has the number of shards. */
static bool reshard_over(const Sluice__StreamInfo *s, const Sluice__StreamReshard *m)
{
    if (s->status != SLUICE__STREAM_INFO__STATUS__ACTIVE) {
        return false;
    }
    if (m->kind == SLUICE__STREAM_RESHARD__KIND__COUNT) {
        return s->shard_count == m->target;
    }
    for (size_t i = 0; i < s->n_shards; i++) {
        if (s->shards[i]->shard == m->shard) {
            return !s->shards[i]->open;
        }
    }
    return true; /* closed and expired */
}

int cli_reshard(struct cli *c, const Sluice__StreamReshard *m, bool no_wait, Sluice__StreamReply **out)
{
    /* ACTIVE and as before: undone, or told by a node whose map is older; the nodes are asked in turn, so only the former lasts. */
    enum { POLL_MS = 30, UNDONE_POLLS = 50, WAIT_MS = 600000 };
    Sluice__StreamReply *reply = NULL;
    int status = cli_request(c, FRAME_STREAM_RESHARD, &m->base, NULL, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    unsigned as_before = 0;
    uint64_t end = env_clock_ns(c->env) + WAIT_MS * 1000000ull;
    sluice_assert(reply != NULL);
    while (!no_wait && !reshard_over(reply->stream, m)) {
        const Sluice__StreamInfo *s = reply->stream;
        bool growing = s->by_partition && s->shard_count < s->partitions; /* it stays ACTIVE */
        as_before = s->status == SLUICE__STREAM_INFO__STATUS__ACTIVE && !growing ? as_before + 1 : 0;
        cli_free(reply);
        if (as_before == UNDONE_POLLS) {
            return cli_error("resharding was rolled back because the new shards did not elect "
                             "leaders in time. The stream is unchanged");
        }
        if (env_clock_ns(c->env) >= end) {
            return cli_error(
                "resharding is still in progress after %d s; see 'sluice cluster status'",
                WAIT_MS / 1000);
        }
        cli_sleep(c, POLL_MS);
        reply = NULL;
        status = cli_describe(c, m->name, &reply);
        if (status != CLI_DONE) {
            return status;
        }
        sluice_assert(reply != NULL);
    }
    *out = reply;
    return CLI_DONE;
}

/* ---- texts ----------------------------------------------------------------------------------------------------------------- */

bool cli_parse_time(struct cli *c, const char *text, uint64_t *ms)
{
    /* From 2030 on, some of the Unix times that a script computes also spell a date. */
    size_t len = strlen(text);
    bool is_past_unix_time = (len == 10 || len == 13) && cli_open_loop(c) &&
                             strspn(text, "0123456789") == len &&
                             moment_parse(text, 0, ms) && *ms <= env_wall_ms(c->env);
    if (row_time_is_compact(text, len) && !is_past_unix_time) {
        cli_error("'%s' looks like a date; write it like 2026-01-31T10:15", text);
        return false;
    }
    if (cli_resembles_offset(text)) {
        fprintf(stderr, "sluice: warning: '%s' is read as a Unix time, not an offset\n", text);
    }
    return cli_open_loop(c) && moment_parse(text, env_wall_ms(c->env), ms);
}

bool cli_time_is_past(struct cli *c, const char *option, uint64_t ms)
{
    enum { CLOCKS_APART_MS = 300000 }; /* this machine's and the nodes' */
    if (ms <= env_wall_ms(c->env) + CLOCKS_APART_MS) {
        return true;
    }
    char text[32];
    cli_time_text(ms, text);
    cli_usage(c, "--%s: %s is in the future", option, text);
    return false;
}

bool cli_named(struct cli *c, int word, const char *what)
{
    if (c->words[word][0] != '\0') {
        return true;
    }
    cli_usage(c, "%s must not be empty", what);
    return false;
}

void cli_time_text(uint64_t ms, char text[32])
{
    char stamp[CALENDAR_TEXT_MAX];
    snprintf(text, 32, "%.31s", calendar_format_iso(stamp, (int64_t)(ms / 1000)));
}

void cli_hash_text(const ProtobufCBinaryData *d, char text[40])
{
    text[0] = '\0';
    if (d->len == 16) {
        struct hash128 h;
        memcpy(h.b, d->data, 16);
        hash_to_decimal(&h, text);
    }
}

void cli_hex(const ProtobufCBinaryData *d, char text[33])
{
    *hex_write(text, d->data, min_u64(d->len, 16)) = '\0';
}

void cli_uuid(const ProtobufCBinaryData *id, char text[37])
{
    char hex[33];
    cli_hex(id, hex);
    text[0] = '\0';
    if (strlen(hex) == 32) {
        snprintf(text, 37, "%.8s-%.4s-%.4s-%.4s-%s", hex, hex + 8, hex + 12, hex + 16, hex + 20);
    }
}

json_t *cli_ids(const uint32_t *ids, size_t n)
{
    json_t *a = json_array();
    for (size_t i = 0; i < n; i++) {
        json_array_append_new(a, json_integer(ids[i]));
    }
    return a;
}

void cli_print_json(json_t *j)
{
    char *text = json_dumps(j, JSON_COMPACT);
    cli_print_document(text != NULL ? text : "");
    free(text);
    json_decref(j);
}

struct cli_table cli_table_begin(const char *const *titles, unsigned columns)
{
    struct cli_table t = {.columns = columns};
    for (unsigned i = 0; i < columns; i++) {
        cli_table_cell(&t, "%s", titles[i]);
    }
    return t;
}

void cli_table_cell(struct cli_table *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text;
    int n = vasprintf(&text, format, args);
    va_end(args);
    sluice_assert(n >= 0);
    utf8_tame(text, (size_t)n, "");
    t->cells = xrealloc(t->cells, (t->n + 1) * sizeof *t->cells);
    t->cells[t->n++] = text;
}

void cli_table_print(struct cli_table *t, FILE *to)
{
    size_t widths[CLI_COLUMNS_MAX] = {0}; /* counted once: a stream may have thousands of shards */
    sluice_assert(t->columns > 0 && t->columns <= CLI_COLUMNS_MAX);
    for (size_t i = 0; i < t->n; i++) {
        widths[i % t->columns] = max_u64(widths[i % t->columns], strlen(t->cells[i]));
    }
    for (size_t i = 0; i < t->n; i++) {
        if (i % t->columns == t->columns - 1) {
            fprintf(to, "%s\n", t->cells[i]);
        } else {
            fprintf(to, "%-*s  ", (int)widths[i % t->columns], t->cells[i]);
        }
    }
    cli_table_free(t);
}

void cli_table_free(struct cli_table *t)
{
    for (size_t i = 0; i < t->n; i++) {
        free(t->cells[i]);
    }
    free(t->cells);
    t->cells = NULL;
    t->n = 0;
}

int cli_print_list(struct cli *c, json_t *all, struct cli_table *t)
{
    if (c->json) {
        cli_print_json(all);
        cli_table_free(t);
    } else {
        cli_table_print(t, stdout);
        json_decref(all);
    }
    return CLI_DONE;
}

int cli_finish_list(struct cli *c, int status, json_t *all, struct cli_table *t)
{
    if (status == CLI_DONE) {
        return cli_print_list(c, all, t);
    }
    json_decref(all);
    cli_table_free(t);
    return status;
}

const char *cli_bytes(double n, char out[32])
{
    static const char *const units[] = {"B", "kB", "MB", "GB", "TB", "PB"};
    unsigned u = 0;
    while (n >= 1000 && u + 1 < ARRAY_LEN(units)) {
        n /= 1000;
        u++;
    }
    snprintf(out, 32, u == 0 ? "%.0f %s" : "%.1f %s", n, units[u]);
    return out;
}
