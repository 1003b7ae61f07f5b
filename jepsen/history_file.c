/* history_file.c: see history_file.h. Lines are whole when they reach the file, but the last one of a program that was killed. */
#include "jepsen/history_file.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "proto/base.h"

enum { GATHERED_MAX = 64 << 10 };

uint64_t history_file_clock(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000ull + (uint64_t)t.tv_nsec;
}

void history_put_line(FILE *f, const struct history_put_line *p)
{
    static const char *const outcomes[] = {"ok", "fail", "info"};
    char hash[40];
    hash_to_decimal(p->hash, hash);
    fprintf(f, "{\"op\":\"put\",\"p\":%u,\"s\":%" PRIu64 ",\"e\":%" PRIu64 ",\"r\":\"%s\",\"stream\":\"%s\",\"key\":\"%s\",\"hash\":\"%s\",\"val\":%" PRIu64, p->process,
            p->start, p->end, outcomes[p->outcome], p->stream, p->key, hash, p->value);
    if (p->shard_known) {
        fprintf(f, ",\"shard\":%u", p->shard);
    }
    if (p->sequence[0] != '\0') {
        fprintf(f, ",\"seq\":\"%s\"", p->sequence);
    }
    fputs(p->idempotent ? ",\"idem\":true" : ",\"tries\":1", f); /* without idempotence what may have been done is never sent again */
    if (p->order != 0) {
        fprintf(f, ",\"order\":%" PRIu64, p->order);
    }
    if (p->at_ms != 0) {
        fprintf(f, ",\"at\":%" PRIu64, p->at_ms);
    }
    if (p->limit_ns != 0) {
        fprintf(f, ",\"limit\":%" PRIu64, p->limit_ns);
    }
    fprintf(f, ",\"via\":\"%s\"}\n", p->via);
}

/* ---- records ---------------------------------------------------------------------------------------------------------------- */

void history_records_add(struct history_records *r, const struct seqno *number, uint64_t value)
{
    if (r->len + SEQNO_TEXT_MAX + 32 > r->cap) {
        r->cap = max_u64(2 * r->cap, 1024);
        r->text = xrealloc(r->text, r->cap);
    }
    const struct seqno *l = &r->last;
    char *to = r->text + r->len;
    size_t room = r->cap - r->len;
    int n;
    if (r->n > 0 && number->offset == l->offset + 1 && number->time_s == l->time_s && number->shard_created_s == l->shard_created_s) {
        n = snprintf(to, room, ",%" PRIu64, value);
    } else {
        char text[SEQNO_TEXT_MAX];
        seqno_format(number, text);
        n = snprintf(to, room, "%s[\"%s\",%" PRIu64 "]", r->n > 0 ? "," : "", text, value);
    }
    r->len += (size_t)n;
    r->last = *number;
    r->n++;
}

void history_records_free(struct history_records *r)
{
    free(r->text);
    *r = (struct history_records){0};
}

/* ---- reads ------------------------------------------------------------------------------------------------------------------- */

static void read_line(const struct history_session *s, uint64_t start, uint64_t end)
{
    fprintf(s->file, "{\"op\":\"read\",\"p\":%u,\"s\":%" PRIu64 ",\"e\":%" PRIu64 ",\"r\":\"ok\",\"stream\":\"%s\",\"shard\":%u,\"sess\":%u,\"via\":\"%s\"", s->process, start, end,
            s->stream, s->shard, s->number, s->via);
    if (s->application != 0) {
        fprintf(s->file, ",\"app\":%u", s->application);
    }
}

void history_session_flush(struct history_session *s)
{
    if (s->records.n > 0) {
        read_line(s, s->start, s->end);
        fprintf(s->file, "%s,\"recs\":[%.*s]}\n", s->horizon ? ",\"from\":\"horizon\"" : "", (int)s->records.len, s->records.text);
        s->horizon = false;
        s->records.len = s->records.n = 0;
    }
}

void history_session_add(struct history_session *s, uint64_t start, uint64_t end, const struct seqno *number, uint64_t value)
{
    if (s->records.n > 0 && number->offset != s->records.last.offset + 1) {
        history_session_flush(s); /* what expired before it was read is a gap between two reads */
    }
    if (s->records.n == 0) {
        s->start = start;
    }
    s->end = end;
    history_records_add(&s->records, number, value);
    /* A line covers about a second at most, so that its end shows when its records were read. */
    if (s->records.len > GATHERED_MAX || end - s->start > 1000000000) {
        history_session_flush(s);
    }
}

void history_session_closed(struct history_session *s, uint64_t now, uint64_t offset)
{
    history_session_flush(s);
    read_line(s, s->end != 0 ? s->end : now, now);
    fprintf(s->file, ",\"from\":%" PRIu64 ",\"recs\":[],\"closed\":true}\n", offset);
}
