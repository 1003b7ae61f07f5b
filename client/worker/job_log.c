/* A job's log: rate limits, the buffer of unsaved lines, and retention. A line is stored whole or
 * is counted as left out. */
#include "client/worker/job_log.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/job_items.h"
#include "proto/utf8.h"

enum {
    MESSAGE_MAX = 1024,
    TOKEN_BYTES = 1024, /* a line costs one token, and another for each of these */
    TOKENS_PER_S = 10,
    MESSAGE_BURST_TOKENS = 50,
    OUTPUT_BURST_TOKENS = 300, /* less than KEPT_LINES, so that one burst leaves earlier lines */
    BUFFERED_BYTES = 1 << 20,
    KEPT_LINES = 500,
    KEPT_BYTES = 1 << 20,
    TRIM_AFTER_LINES = 100,
    TRIM_AFTER_BYTES = 256 << 10,
    TRIM_PAGE_LINES = 1000,
    TRIM_PAGES_MAX = 8
};
_Static_assert(JOB_OUTPUT_LINE_MAX / TOKEN_BYTES + 2 < OUTPUT_BURST_TOKENS,
               "the rate limit must admit the longest line");

struct job_log_line {
    STAILQ_ENTRY(job_log_line) next;
    Sluice__Items__Write write;
    uint8_t key[JOB_ITEM_KEY_MAX];
    uint8_t value[]; /* a packed JobLine */
};

void job_log_open(struct job *j)
{
    struct job_log *log = &j->log;
    pthread_mutex_init(&log->lock, NULL);
    STAILQ_INIT(&log->lines);
    log->messages.millitokens = MESSAGE_BURST_TOKENS * 1000ull;
    log->output.millitokens = OUTPUT_BURST_TOKENS * 1000ull;
    log->lines_since_trim = TRIM_AFTER_LINES; /* the first save trims earlier workers' lines */
}

/* Frees the n oldest buffered lines. Returns their size. */
static size_t free_lines(struct job_log *log, size_t n)
{
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        struct job_log_line *line = STAILQ_FIRST(&log->lines);
        STAILQ_REMOVE_HEAD(&log->lines, next);
        bytes += line->write.value.len;
        free(line);
    }
    log->n_lines -= n;
    log->bytes -= bytes;
    return bytes;
}

void job_log_close(struct job *j)
{
    free_lines(&j->log, j->log.n_lines);
    pthread_mutex_destroy(&j->log.lock);
}

/* ---- writing lines ---- */

/* Takes the tokens for a line of `len` bytes. Returns false if there are too few. */
static bool take_tokens(struct job_log_limit *limit, uint64_t burst, size_t len)
{
    uint64_t now = worker_now_ms(), cost = (1 + len / TOKEN_BYTES) * 1000;
    limit->millitokens =
        min_u64(limit->millitokens + (now - limit->refilled_ms) * TOKENS_PER_S, burst * 1000);
    limit->refilled_ms = now;
    if (limit->millitokens < cost) {
        return false;
    }
    limit->millitokens -= cost;
    return true;
}

/* The caller holds the lock. */
static void buffer_line(struct job *j, const char *text)
{
    struct job_log *log = &j->log;
    Sluice__JobLine m = SLUICE__JOB_LINE__INIT;
    m.time_ms = worker_wall_ms();
    m.worker = j->worker->name;
    m.text = xstrdup(text);
    utf8_replace_invalid(m.text, strlen(m.text));
    struct job_log_line *line = xmalloc(sizeof *line + sluice__job_line__get_packed_size(&m));
    sluice__items__write__init(&line->write);
    line->write.key.data = line->key;
    line->write.key.len = job_line_key(line->key, m.time_ms, log->next_index++, m.worker);
    line->write.value.data = line->value;
    line->write.value.len = sluice__job_line__pack(&m, line->value);
    line->write.any = true;
    free(m.text);
    STAILQ_INSERT_TAIL(&log->lines, line, next);
    log->n_lines++;
    log->bytes += line->write.value.len;
}

/* Buffers a line with the number of refused lines, if there were any. The caller holds the lock. */
static void buffer_dropped_count(struct job *j)
{
    if (j->log.dropped > 0 && j->log.n_lines < JOB_LOG_BUFFERED_LINES) {
        char text[64];
        snprintf(text, sizeof text, "(%llu lines omitted)", (unsigned long long)j->log.dropped);
        buffer_line(j, text);
        j->log.dropped = 0;
    }
}

/* Buffers a line if the limits allow it. Otherwise counts it and returns false. */
static bool offer_line(struct job *j, struct job_log_limit *limit, uint64_t burst, const char *text)
{
    struct job_log *log = &j->log;
    size_t len = strlen(text);
    pthread_mutex_lock(&log->lock);
    bool accepted = log->n_lines + 2 <= JOB_LOG_BUFFERED_LINES &&
                    log->bytes + len <= BUFFERED_BYTES && take_tokens(limit, burst, len);
    if (accepted) {
        buffer_dropped_count(j);
        buffer_line(j, text);
    } else {
        log->dropped++;
    }
    pthread_mutex_unlock(&log->lock);
    return accepted;
}

__attribute__((format(printf, 3, 0))) static void log_message(struct job *j, bool loss,
                                                              const char *format, va_list args)
{
    char text[MESSAGE_MAX], unmarked[MESSAGE_MAX];
    vsnprintf(text, sizeof text, format, args);
    size_t n = strcspn(text, WORKER_LOG_PRIVATE);
    snprintf(unmarked, sizeof unmarked, "%.*s%s", (int)n, text, text + n + (text[n] != '\0'));
    if (offer_line(j, &j->log.messages, MESSAGE_BURST_TOKENS, unmarked) || loss) {
        worker_log("info", j->application, "%s", text);
    }
}

void job_log(struct job *j, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    log_message(j, false, format, args);
    va_end(args);
}

void job_log_loss(struct job *j, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    log_message(j, true, format, args);
    va_end(args);
}

void job_log_private(struct job *j, const char *format, ...)
{
    char text[MESSAGE_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    offer_line(j, &j->log.messages, MESSAGE_BURST_TOKENS, text);
}

void job_log_output(struct job *j, const char *line)
{
    offer_line(j, &j->log.output, OUTPUT_BURST_TOKENS, line);
}

/* ---- saving ---- */

bool job_log_is_due(struct job *j)
{
    pthread_mutex_lock(&j->log.lock);
    bool due = j->log.n_lines > 0 || j->log.dropped > 0;
    pthread_mutex_unlock(&j->log.lock);
    return due;
}

size_t job_log_add_writes(struct job *j, Sluice__Items *m)
{
    pthread_mutex_lock(&j->log.lock);
    buffer_dropped_count(j);
    size_t n = j->log.n_lines;
    struct job_log_line *line;
    STAILQ_FOREACH(line, &j->log.lines, next)
    {
        m->writes[m->n_writes++] = &line->write;
    }
    pthread_mutex_unlock(&j->log.lock);
    return n;
}

/* Returns how many of the oldest lines exceed what is kept. */
static size_t count_excess_lines(const Sluice__ItemsReply *r)
{
    size_t excess = r->n_items, bytes = 0;
    while (excess > 0 && r->n_items - excess < KEPT_LINES &&
           bytes + r->items[excess - 1]->value.len <= KEPT_BYTES) {
        bytes += r->items[--excess]->value.len;
    }
    return excess;
}

/* Deletes old lines of all workers from the log's first page. Returns true if more may remain. */
static bool trim_first_page(struct job *j)
{
    Sluice__Items list = SLUICE__ITEMS__INIT, removal = SLUICE__ITEMS__INIT;
    list.prefix = (ProtobufCBinaryData){JOB_ITEM_PREFIX_LEN, (uint8_t *)(uintptr_t)JOB_LINE_PREFIX};
    list.limit = TRIM_PAGE_LINES;
    Sluice__ItemsReply *page = job_items_request(j, &list);
    if (page == NULL) {
        return false;
    }
    removal.n_writes = count_excess_lines(page);
    Sluice__Items__Write *writes = xcalloc(removal.n_writes + 1, sizeof *writes);
    removal.writes = xcalloc(removal.n_writes + 1, sizeof *removal.writes);
    for (size_t i = 0; i < removal.n_writes; i++) {
        sluice__items__write__init(&writes[i]);
        writes[i].key = page->items[i]->key;
        writes[i].remove = writes[i].any = true;
        removal.writes[i] = &writes[i];
    }
    Sluice__ItemsReply *done = removal.n_writes > 0 ? job_items_request(j, &removal) : NULL;
    bool more = done != NULL && page->more;
    if (done != NULL) {
        sluice__items_reply__free_unpacked(done, NULL);
    }
    free(removal.writes);
    free(writes);
    sluice__items_reply__free_unpacked(page, NULL);
    return more;
}

void job_log_mark_saved(struct job *j, size_t n)
{
    struct job_log *log = &j->log;
    pthread_mutex_lock(&log->lock);
    log->bytes_since_trim += free_lines(log, n);
    log->lines_since_trim += n;
    bool trim =
        log->lines_since_trim >= TRIM_AFTER_LINES || log->bytes_since_trim >= TRIM_AFTER_BYTES;
    if (trim) {
        log->lines_since_trim = log->bytes_since_trim = 0;
    }
    pthread_mutex_unlock(&log->lock);
    for (unsigned i = 0; trim && i < TRIM_PAGES_MAX; i++) {
        trim = trim_first_page(j);
    }
}
