/* group_seed.c: bulk copy of committed batches from another replica's journal into ours (F11, and holes found by recovery).
 *
 * One request at a time: LINK_SEED asks for what is missing from the first hole on; the answer's batches are checked (header, checksums, offsets join), written as
 * JOURNAL_BATCH, and count when they are durable; then the next hole. A source that does not answer, or that lacks the data, is changed for another.
 * A source sends its responses within its node's budget (links_copies.h). It reads for a few
 * requests at a time. The receiver admits its replicas' requests in seed_queue.c. */
#include "group_impl.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/batch.h"

struct seeder {
    uint64_t first, next;     /* wanted */
    uint64_t skip;            /* trimmed everywhere below this */
    struct group *g;
    struct raft_configuration members; /* of the snapshot that is being installed, or empty */
    struct seed_request queued;
    uint64_t first_request, request;   /* ids */
    uint64_t asked, asked_to, asked_ms, source;
    bool full;                         /* the disk was full when the request was queued */
    bool resumes;                      /* the request is that of group_resume_offset() */
    uint64_t at;              /* what lies below was asked for already; 0: not in this round */
    unsigned writing, tries;
    uint64_t writing_bytes;
    uint64_t refused_bytes; /* what the next batch would take, if there was no space for it */
};

struct seed_write {
    struct journal_append append;
    struct group *g;
    struct locator locator;
    void *bytes;
    bool mends;               /* it takes the place of a damaged one */
};

/* ---- asking ---- */

enum { WRITING_MAX = 4 * GROUP_SEED_BYTES };

/* The leader and the other members in turn, those that are up. Ours may be an old configuration, of which nobody answers any more: the leader has every second turn. */
static uint64_t choose_source(const struct group *g, unsigned tries)
{
    uint64_t leader = group_leader(g);
    bool leader_up = leader != 0 && leader != g->raft_id && links_peer_up(g->gs->links, raft_id_node(leader));
    if (leader_up && tries % 2 == 0) {
        return leader;
    }
    unsigned n = g->raft.configuration.n;
    for (unsigned i = 0; i < n; i++) {
        const struct raft_server *s = &g->raft.configuration.servers[(i + tries / 2) % n];
        if (s->id != g->raft_id && s->id != leader && s->role != RAFT_SPARE && links_peer_up(g->gs->links, raft_id_node(s->id))) {
            return s->id;
        }
    }
    return leader_up ? leader : 0;
}

static void send_request(struct seed_request *r, uint32_t bytes_max)
{
    struct seeder *s = container_of(r, struct seeder, queued);
    s->asked_ms = group_now(s->g);
    struct link_message m = {.type = LINK_SEED, .term = s->g->raft.current_term, .a = s->asked,
                             .b = s->asked_to, .c = s->full ? 1 : bytes_max, .d = ++s->request};
    group_post(s->g, s->source, &m, 0);
}

static void request_lost(struct seed_request *r)
{
    container_of(r, struct seeder, queued)->tries++;
}

static uint64_t rank_request(const struct seeder *s)
{
    const struct group *g = s->g;
    return catch_up_rank(g, s->members.n > 0 ? &s->members : &g->raft.configuration, g->raft_id,
                         s->asked_to - s->asked);
}

static bool has_space(const struct group *g, uint64_t bytes)
{
    const struct journal *j = g->gs->o.journal;
    return !journal_full(j) && journal_admits_copy(j, bytes, g->joining);
}

static bool must_wait_for_space(const struct seeder *s)
{
    return !has_space(s->g, s->refused_bytes);
}

static void step(struct group *g)
{
    struct seeder *s = g->seeder;
    uint64_t from, to;
    if (s == NULL || s->queued.state != SEED_IDLE || s->writing_bytes >= WRITING_MAX ||
        g->state != GROUP_RUNNING) {
        return;
    }
    if (s->writing == 0) {
        s->at = 0; /* only what is durable counts: is anything left? */
    }
    uint64_t first = max_u64(max_u64(s->first, s->skip), s->at);
    if (first >= s->next || !batch_log_hole(g->batches, first, s->next, &from, &to)) {
        if (s->writing > 0) {
            return;
        }
        group_seed_stop(g);
        group_install_seeded(g);
        return;
    }
    bool full = must_wait_for_space(s); /* then it is only asked for the oldest that we have: when that is trimmed there, ours can go */
    from = full ? max_u64(batch_log_first(g->batches), s->skip) : from;
    s->resumes = !full && group_resume_offset(g, max_u64(s->first, s->skip), &from);
    to = s->resumes ? from + 1 : to;
    s->source = full && group_now(g) - s->asked_ms < GROUP_SEED_FULL_MS ? 0 : choose_source(g, s->tries);
    if (s->source == 0) {
        return; /* no room, or nobody there: the tick tries again */
    }
    s->asked = from;
    s->asked_to = to;
    s->full = full;
    s->queued.rank = rank_request(s);
    seed_queue_add(g->gs, &s->queued, raft_id_node(s->source));
}

void group_seed_begin(struct group *g, uint64_t first, uint64_t next)
{
    if (g->seeder == NULL) {
        g->seeder = xcalloc(1, sizeof *g->seeder);
        g->seeder->request = env_random_u64(g->gs->o.env); /* answers to a former seeder are not taken for ours */
        g->seeder->first_request = g->seeder->request;
        g->seeder->g = g;
        g->seeder->queued = (struct seed_request){.send = send_request, .lost = request_lost};
    }
    struct seeder *s = g->seeder;
    struct snapshot_meta snapshot;
    struct raft_configuration members;
    if (g->put_bytes != NULL && group_snapshot_decode(g->put_bytes, g->put_len, &snapshot) == 0 &&
        group_conf_decode(snapshot.conf.base, snapshot.conf.len, &members) == 0) {
        raft_configuration_close(&s->members);
        s->members = members;
    }
    s->first = first;
    s->next = next;
    step(g);
    seed_queue_admit(g->gs);
}

bool group_seed_lacks_space(const struct group *g)
{
    return g->seeder != NULL && must_wait_for_space(g->seeder);
}

uint64_t group_seed_position(const struct group *g)
{
    const struct seeder *s = g->seeder;
    return s != NULL ? max_u64(s->asked, s->at) : g->put_next;
}

void group_seed_stop(struct group *g)
{
    if (g->seeder != NULL) {
        seed_queue_cancel(&g->seeder->queued);
        raft_configuration_close(&g->seeder->members);
    }
    free(g->seeder);
    g->seeder = NULL;
}

void group_seed_tick(struct group *g)
{
    struct seeder *s = g->seeder;
    if (s == NULL) {
        if (g->batches != NULL && batch_log_damaged(g->batches) > 0) { /* F4 a: found by a read, say */
            if (group_now(g) - g->gs->damage_told_ms > GROUP_DAMAGE_TOLD_MS) {
                g->gs->damage_told_ms = group_now(g);
                groups_log(
                    g,
                    "found a damaged batch: fetching it, and any others found later, from peers");
            }
            group_seed_begin(g, batch_log_first(g->batches), batch_log_next(g->batches));
        }
        return;
    }
    if (s->queued.state == SEED_WAITING &&
        (s->source != choose_source(g, s->tries) || s->queued.rank != rank_request(s) ||
         s->full != must_wait_for_space(s))) {
        seed_queue_cancel(&s->queued);
    }
    step(g);
    seed_queue_admit(g->gs);
}

static void batch_written(struct journal_append *a)
{
    struct seed_write *w = container_of(a, struct seed_write, append);
    struct group *g = w->g;
    env_point(g->gs->o.env, POINT_INSTALL_BATCH);
    group_enter(g);
    g->busy--;
    g->gs->seeds.writing_bytes -= w->append.record.len;
    if (g->state == GROUP_RUNNING) {
        if (batch_log_insert(g->batches, &w->locator) == 0) {
            g->gs->stats.seeded_bytes += w->locator.place.len;
            g->gs->stats.mended += w->mends;
            if (g->sink.seeded != NULL) {
                g->sink.seeded(g->sink.arg, &w->locator);
            }
        }
        if (g->seeder != NULL && g->seeder->writing > 0) {
            g->seeder->writing--;
            g->seeder->writing_bytes -= min_u64(g->seeder->writing_bytes, w->locator.place.len);
            step(g);
        }
    }
    seed_queue_admit(g->gs);
    free(w->bytes);
    free(w);
    group_leave(g);
}

static void write_batch(struct group *g, const struct batch_header *h, const void *bytes)
{
    struct seed_write *w = xcalloc(1, sizeof *w);
    w->g = g;
    w->bytes = xmalloc(h->total_len);
    memcpy(w->bytes, bytes, h->total_len);
    w->append.record = (struct journal_record){.kind = JOURNAL_BATCH, .group = g->id, .a = h->first_offset, .b = batch_header_span(h), .c = h->time_ms,
                                               .data = w->bytes, .len = h->total_len};
    w->append.done = batch_written;
    g->busy++;
    g->seeder->writing++;
    g->seeder->writing_bytes += h->total_len;
    g->gs->seeds.writing_bytes += h->total_len;
    journal_append(g->gs->o.journal, &w->append);
    struct locator before;
    w->mends = batch_log_find(g->batches, h->first_offset, &before) && before.damaged;
    w->locator = (struct locator){.offset = h->first_offset, .time_ms = h->time_ms, .place = w->append.place, .count = batch_header_span(h)};
}

/* Returns true if the response is of use, and then ends the pending request. */
static bool accept_response(struct seeder *s, const struct link_message *m)
{
    if (s->queued.state == SEED_SENT && m->d == s->request && m->from == s->source) {
        seed_queue_complete(s->g->gs, &s->queued, m->payload_len);
        return true;
    }
    if (m->c != 0 || m->d - s->first_request > s->request - s->first_request) {
        return false;
    }
    seed_queue_note_late(s->g->gs, raft_id_node(m->from));
    if (s->queued.state == SEED_IDLE || m->a != s->asked) {
        return false;
    }
    seed_queue_cancel(&s->queued); /* committed batches are the same in every response */
    return true;
}

static void store_response(struct group *g, const struct link_message *m)
{
    struct seeder *s = g->seeder;
    if (m->c == SLUICE_E_EXPIRED && m->b > s->asked) {
        /* Trimmed at the source by an entry that is on its way to us too: nothing to have. */
        s->skip = max_u64(s->skip, min_u64(m->b, s->next));
        group_make_room(g, s->skip);
        step(g);
        return;
    }
    if (m->c != 0) {
        if (++s->tries % 4 != 0) {
            step(g); /* another one may have it; else the tick goes on */
        }
        return;
    }
    if (s->full || must_wait_for_space(s)) {
        return;
    }
    const uint8_t *p = m->payload;
    uint64_t left = m->payload_len, at = s->asked;
    bool first = true;
    while (left > 0) {
        struct batch_header h;
        if (batch_header_decode(&h, p, left, false, NULL) != 0 || h.total_len > left || !batch_body_ok(p, h.total_len) ||
            (first ? h.first_offset > at || batch_header_end(&h) <= at : h.first_offset != at)) {
            groups_log(g, "batches from %llx at offset %llu are malformed", (unsigned long long)m->from, (unsigned long long)at);
            s->tries++;
            break;
        }
        if (s->resumes && g->interrupted != NULL) {
            group_resume_verify(g, &h);
            step(g);
            return;
        }
        if (h.first_offset >= s->next) {
            break;
        }
        s->refused_bytes = has_space(g, h.total_len) ? 0 : h.total_len;
        if (s->refused_bytes > 0) {
            break;
        }
        write_batch(g, &h, p);
        first = false;
        at = batch_header_end(&h);
        p += h.total_len;
        left -= h.total_len;
    }
    if (first) {
        s->tries++; /* an empty answer */
        return;
    }
    s->at = at;
    step(g); /* the next ones come while these are written */
}

void group_seed_data(struct group *g, struct link_message *m)
{
    struct groups *gs = g->gs;
    uint64_t writing_before = gs->seeds.writing_bytes;
    if (g->seeder != NULL && accept_response(g->seeder, m)) {
        store_response(g, m);
    }
    gs->stats.seed_discarded_bytes += m->payload_len - (gs->seeds.writing_bytes - writing_before);
    seed_queue_admit(gs);
}

/* ---- answering ---- */

enum {
    ANSWERS_MAX = 4,       /* of a group */
    ANSWERS_READ_MAX = 16  /* of all, each with up to GROUP_SEED_BYTES */
};

struct seed_answer {
    LIST_ENTRY(seed_answer) others;
    struct group *g;
    struct batch_read read;
    struct raft_io_send sent; /* told when the bytes have left */
    struct env_timer timer;   /* the answer's turn */
    struct link_message asked;
    uint64_t asked_ms;
    enum link_urgency urgency;
    enum { ANSWER_DUE, ANSWER_READ } state;
    TAILQ_ENTRY(seed_answer) others_due;
};

static void answer_free(struct seed_answer *a)
{
    struct groups *gs = a->g->gs;
    struct seed_answer *next = TAILQ_FIRST(&gs->answers_due);
    if (a->state == ANSWER_DUE) {
        TAILQ_REMOVE(&gs->answers_due, a, others_due);
    } else if (next != NULL) {
        TAILQ_REMOVE(&gs->answers_due, next, others_due);
        next->state = ANSWER_READ;
        env_timer_start_ms(&next->timer, 0);
    } else {
        gs->answers_read--;
    }
    LIST_REMOVE(a, others);
    batch_read_end(&a->read);
    env_timer_close(&a->timer);
    free(a);
}

static void answer_sent(struct raft_io_send *req, int status)
{
    (void)status;
    answer_free(container_of(req, struct seed_answer, sent));
}

static void answer(struct group *g, struct seed_answer *a)
{
    struct batch_read *r = &a->read;
    struct link_message m = {.type = LINK_SEED_DATA, .a = r->offset, .b = r->next_offset, .d = a->asked.d};
    if (r->status != 0 || g->state != GROUP_RUNNING) {
        m.c = r->status == -ENOENT ? SLUICE_E_EXPIRED : r->status == -EIO ? SLUICE_E_CORRUPT : SLUICE_E_AHEAD;
        m.b = batch_log_first(g->batches);
        if (g->state == GROUP_RUNNING) {
            group_post(g, a->asked.from, &m, 0);
        }
        answer_free(a);
        return;
    }
    struct iovec parts[BATCH_READ_MAX];
    for (unsigned i = 0; i < r->n; i++) {
        parts[i] = (struct iovec){(void *)(uintptr_t)r->reads[i].data, r->reads[i].place.len};
        m.payload_len += r->reads[i].place.len;
    }
    group_lag_given(g, a->asked.from, m.payload_len);
    struct send_req *sr = xcalloc(1, sizeof *sr);
    *sr = (struct send_req){.req = &a->sent, .cb = answer_sent, .refs = 1};
    group_send_parts(g, a->asked.from, &m, parts, r->n, sr, 0);
    group_send_req_done(g, sr);
}

static void answer_read(struct batch_read *r)
{
    struct seed_answer *a = container_of(r, struct seed_answer, read);
    struct group *g = a->g;
    group_enter(g);
    g->busy--;
    answer(g, a);
    group_leave(g);
}

static void log_entry_read(struct journal_read *r)
{
    struct seed_answer *a = r->user;
    a->read.status = r->status;
    answer_read(&a->read);
}

/* Only committed batches are in the batch log. A new leader does not know yet that the end of its log is committed, and will not before an entry of its own is, which may
 * take the very replica that asks. Whatever a replica of our term or an earlier one was told to be committed is in our log, so it is given from there. */
static const struct slot *uncommitted_batch(const struct group *g, const struct link_message *m)
{
    if (!group_leads(g) || m->term > g->raft.current_term || m->a < batch_log_next(g->batches)) {
        return NULL;
    }
    for (uint64_t i = max_u64(g->raft.last_applied + 1, g->log.first); i <= group_log_last(&g->log); i++) {
        const struct slot *s = group_log_at(&g->log, i);
        if (s != NULL && s->count > 0 && s->offset <= m->a && m->a < s->offset + s->count) {
            return s;
        }
    }
    return NULL;
}

static void answer_begin(struct group *g, struct seed_answer *a)
{
    const struct link_message *m = &a->asked;
    a->read.offset = m->a;
    a->read.max_bytes = (uint32_t)min_u64(m->c, GROUP_SEED_BYTES);
    a->read.limit = min_u64(m->b, batch_log_next(g->batches));
    a->read.done = answer_read;
    const struct slot *s = uncommitted_batch(g, m);
    if (s != NULL) {
        a->read.n = 1;
        a->read.next_offset = s->offset + s->count;
        a->read.reads[0] = (struct journal_read){.place = s->place, .user = a, .done = log_entry_read};
    }
    if (s != NULL ? journal_read(g->gs->o.journal, &a->read.reads[0]) == 1 : batch_read_begin(g->batches, &a->read) == 1) {
        a->read.status = s != NULL ? a->read.reads[0].status : a->read.status;
        g->busy--;
        answer(g, a);
    }
}

/* At once, or when others are through. */
static void answer_in_turn(struct group *g, struct seed_answer *a)
{
    struct groups *gs = g->gs;
    if (gs->answers_read < ANSWERS_READ_MAX) {
        gs->answers_read++;
        a->state = ANSWER_READ;
        answer_begin(g, a);
        return;
    }
    a->state = ANSWER_DUE;
    a->urgency = catch_up_urgency(g, a->asked.from);
    struct seed_answer *next = TAILQ_FIRST(&gs->answers_due);
    while (next != NULL && next->urgency >= a->urgency) {
        next = TAILQ_NEXT(next, others_due);
    }
    if (next != NULL) {
        TAILQ_INSERT_BEFORE(next, a, others_due);
    } else {
        TAILQ_INSERT_TAIL(&gs->answers_due, a, others_due);
    }
}

static void answer_due(struct env_timer *t)
{
    struct seed_answer *a = container_of(t, struct seed_answer, timer);
    struct group *g = a->g;
    group_enter(g);
    if (g->state == GROUP_RUNNING && group_now(g) - a->asked_ms <= GROUP_SEED_RETRY_MS) {
        answer_begin(g, a);
    } else {
        g->busy--;
        answer_free(a);
    }
    group_leave(g);
}

void group_seed_asked(struct group *g, const struct link_message *m)
{
    struct groups *gs = g->gs;
    unsigned n = 0;
    const struct seed_answer *other;
    LIST_FOREACH (other, &g->answers, others) {
        n++;
    }
    if (g->batches == NULL || m->a >= m->b || n >= ANSWERS_MAX) {
        return; /* asked again later */
    }
    struct seed_answer *a = calloc(1, sizeof *a);
    if (a == NULL || env_timer_init(gs->o.env, &a->timer, answer_due) != 0) {
        free(a);
        return;
    }
    a->g = g;
    a->asked = *m;
    a->asked_ms = group_now(g);
    LIST_INSERT_HEAD(&g->answers, a, others);
    g->busy++;
    answer_in_turn(g, a);
}
