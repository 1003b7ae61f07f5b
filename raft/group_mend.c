/* group_mend.c: a replica whose log or snapshot is damaged gets the bytes back from its peers before it takes part (F4 b).
 *
 * What is damaged is known by its header: (index, term, length, checksum). One thing after the other is asked for, of one node after the other; who answers need not have
 * started itself (groups_mend.c), so replicas that are all damaged, each elsewhere, help one another. What comes back is written as another copy of the same record.
 * Until all is there the group does not start: it gives no vote and acknowledges nothing.
 *
 *   an entry     -> its bytes: written again
 *                -> a snapshot that covers it: takes its place, and the entries behind it stay if they continue it
 *                -> "committed here with another term", or no other voter ever had it and it takes two of them to commit: it was never acknowledged, the log ends before it
 *   the snapshot -> the log from its first entry on, if it is all there; else a peer's snapshot that joins our entries, or is newer than all of them
 *
 * If every other voter has answered and none has it, all copies are damaged: this group alone stays closed, and goes on asking, since a good copy may come back. */
#include "group_impl.h"

#include <stdlib.h>

#include "proto/crc32c.h"

enum { MEND_PATIENCE_MS = 3000, MEND_REST_MS = 500, MEND_SURE_ROUNDS = 3, MEND_ROUNDS = 10 };

struct heard { uint64_t raft_id; bool lacks; };

struct mend {
    struct recovered_group rec; /* its arrays are those of what the journal recovered, so others are given what was mended */
    size_t at;                  /* entries before it are good, or on their way into the journal */
    uint64_t request, asked_ms, rest_ms; /* rest_ms: no question before that */
    uint32_t asked, cursor;     /* the node that has to answer; the last one that was asked for this */
    unsigned writing;
    struct heard heard[GROUP_MEMBERS_MAX];
    unsigned n_heard;
    uint64_t index;             /* what is missing at present; 0: nothing */
    bool snapshot;              /* it is the snapshot */
    bool adopting;              /* a peer's is on its way into the journal, and its place not known yet */
    bool hopeless;
    unsigned rounds;            /* without anything new */
};

static void step(struct group *g);

/* ---- what is damaged ---- */

static bool readable(struct group *g, const struct place *p)
{
    void *bytes;
    if (p->len == 0) {
        return true;
    }
    if (journal_read_blocking(g->gs->o.journal, p, &bytes) != 0) {
        return false;
    }
    free(bytes);
    return true;
}

static uint64_t last_index(const struct recovered_group *r)
{
    return max_u64(r->n_entries > 0 ? r->entries[r->n_entries - 1].index : 0, r->has_snapshot ? r->snapshot_index : 0);
}

/* The lowest index from which on every entry is known to the end. */
static uint64_t chain_begin(const struct recovered_group *r)
{
    size_t i = r->n_entries;
    if (i == 0 || r->entries[i - 1].index < last_index(r)) {
        return last_index(r) + 1;
    }
    while (i > 1 && r->entries[i - 2].index + 1 == r->entries[i - 1].index) {
        i--;
    }
    return r->entries[i - 1].index;
}

static uint64_t known_term(const struct recovered_group *r, uint64_t index)
{
    const struct recovered_entry *e = recovered_entry_find(r, index);
    return e != NULL ? e->term : r->has_snapshot && index == r->snapshot_index ? r->snapshot_term : 0;
}

/* Of a replica that was removed from here before this one came: it counts for nothing (group_open.c). */
static bool foreign_snapshot(struct group *g, const struct recovered_group *r)
{
    void *bytes;
    struct snapshot_meta s;
    if (journal_read_blocking(g->gs->o.journal, &r->snapshot, &bytes) != 0) {
        return false;
    }
    bool foreign = group_snapshot_decode(bytes, r->snapshot.len, &s) == 0 && s.raft_id != g->raft_id;
    free(bytes);
    return foreign;
}

static bool find_damage(struct group *g)
{
    struct mend *m = g->mend;
    struct recovered_group *r = &m->rec;
    if (r->has_snapshot && foreign_snapshot(g, r)) {
        r->has_snapshot = false;
        r->snapshot_index = 0;
    }
    m->snapshot = r->has_snapshot && (r->snapshot_damaged || !readable(g, &r->snapshot));
    if (m->snapshot && !g->restored && chain_begin(r) <= (r->group_data.segment != 0 ? 2 : 1)) {
        /* The log is here from its first entry on, so it needs no snapshot; the journal keeps it until the next one. */
        r->has_snapshot = m->snapshot = false;
        r->snapshot_index = 0;
    }
    if (m->snapshot) {
        m->index = r->snapshot_index;
        return true;
    }
    for (; m->at < r->n_entries; m->at++) {
        struct recovered_entry *e = &r->entries[m->at];
        if (e->index > r->snapshot_index && (e->damaged || !readable(g, &e->place))) {
            e->damaged = true;
            m->index = e->index;
            return true;
        }
    }
    m->index = 0;
    return false;
}

/* ---- what comes back ---- */

struct mend_write {
    struct journal_append append;
    struct group *g;
    uint8_t bytes[];
};

static void written(struct group *g)
{
    if (g->mend != NULL) {
        g->mend->writing--;
        step(g);
    }
}

static void entry_written(struct journal_append *a)
{
    struct mend_write *w = container_of(a, struct mend_write, append);
    struct group *g = w->g;
    group_enter(g);
    g->busy--;
    free(w);
    written(g);
    group_leave(g);
}

static void state_written(struct group *g, struct state_write *w)
{
    if (g->mend != NULL && w->append.record.kind == JOURNAL_SNAPSHOT) {
        g->mend->rec.snapshot = w->append.place;
        g->mend->adopting = false;
    }
    written(g);
}

static void next_question(struct mend *m)
{
    m->n_heard = 0;
    m->cursor = 0;
    m->rest_ms = 0;
    m->hopeless = false;
}

static bool put_back(struct group *g, const struct link_message *msg)
{
    struct mend *m = g->mend;
    struct recovered_entry *e = m->at < m->rec.n_entries ? &m->rec.entries[m->at] : NULL;
    if (m->snapshot || e == NULL || e->index != m->index || msg->payload_len != e->place.len || crc32c(0, msg->payload, msg->payload_len) != e->crc) {
        return false;
    }
    struct mend_write *w = xcalloc(1, sizeof *w + msg->payload_len);
    w->g = g;
    memcpy(w->bytes, msg->payload, msg->payload_len);
    w->append.record = (struct journal_record){.data = w->bytes, .len = msg->payload_len};
    w->append.done = entry_written;
    g->busy++;
    m->writing++;
    journal_mend(g->gs->o.journal, &w->append, g->id, e);
    e->place = w->append.place;
    e->damaged = false;
    m->at++;
    g->gs->stats.mended++;
    m->rounds = 0;
    next_question(m);
    return true;
}

/* The log ends before what is missing. */
static void drop(struct group *g)
{
    struct mend *m = g->mend;
    groups_log(g, "entry %llu is damaged and was never committed: truncating the log before it",
               (unsigned long long)m->index);
    m->rec.n_entries = m->at;
    m->writing++;
    group_write_state(g, (struct journal_record){.kind = JOURNAL_TRUNCATE, .index = m->index}, NULL, 0, state_written);
    next_question(m);
}

static bool adopt(struct group *g, const struct link_message *msg)
{
    struct mend *m = g->mend;
    struct recovered_group *r = &m->rec;
    struct snapshot_meta s;
    if (group_snapshot_decode(msg->payload, msg->payload_len, &s) != 0 || group_conf_decode(s.conf.base, s.conf.len, NULL) != 0) {
        return false;
    }
    uint64_t own = r->has_snapshot ? r->snapshot_index : 0, term = known_term(r, s.index), last = last_index(r);
    bool joins = term == s.term && s.index + 1 >= chain_begin(r);
    bool behind = s.index > last && s.index > own; /* the log ends before it: where it was committed, its good copies must stay */
    bool agreed = behind && (last <= own || (msg->flags & LINK_GRANTED) != 0);
    bool replaces = !agreed && ((behind && m->rounds >= MEND_ROUNDS) || (s.index > own && term != 0 && term != s.term)); /* what conflicts with a committed state never was */
    if ((!m->snapshot && s.index < m->index) || (!joins && !agreed && !replaces)) {
        return false;
    }
    s.raft_id = g->raft_id;
    s.kept = joins ? 0 : agreed ? last + 1 : own + 1;
    uint32_t len;
    uint8_t *bytes = group_snapshot_encode(&s, &len);
    if (bytes == NULL) {
        return false;
    }
    groups_log(g, "snapshot %llu from %llx replaces the damaged local data",
               (unsigned long long)s.index, (unsigned long long)msg->from);
    if (!r->has_term || r->term < s.term) { /* no vote was given in that term; a log must not end in one that was never recorded */
        r->has_term = true;
        r->term = s.term;
        r->vote = 0;
        m->writing++;
        group_write_state(g, (struct journal_record){.kind = JOURNAL_TERM, .a = s.term}, NULL, 0, state_written);
    }
    m->writing++;
    group_write_state(g, (struct journal_record){.kind = JOURNAL_SNAPSHOT, .index = s.index, .term = s.term, .data = bytes, .len = len}, bytes, 0, state_written);
    if (!joins && !agreed) { /* behind it, as with an install (group_snapshot.c) */
        while (r->n_entries > 0 && r->entries[r->n_entries - 1].index > own) {
            r->n_entries--;
        }
        m->writing++;
        group_write_state(g, (struct journal_record){.kind = JOURNAL_TRUNCATE, .index = own + 1}, NULL, 0, state_written);
    }
    r->has_snapshot = true;
    r->snapshot_damaged = false;
    r->snapshot_index = s.index;
    r->snapshot_term = s.term;
    m->adopting = true;
    m->at = 0;
    g->gs->stats.mended++;
    m->rounds = 0;
    next_question(m);
    return true;
}

/* ---- whether it was ever acknowledged ---- */

struct voters { uint64_t ids[4 * GROUP_MEMBERS_MAX]; unsigned n; bool known; };

/* Everybody who may have counted; not known: a configuration cannot be read, or our vote alone was enough to commit, or there are too many. */
static void add_voters(const struct group *g, struct voters *v, const void *bytes, size_t len)
{
    struct raft_configuration c;
    if (group_conf_decode(bytes, len, &c) != 0) {
        v->known = false;
        return;
    }
    unsigned others = 0;
    for (unsigned i = 0; i < c.n; i++) {
        if (c.servers[i].role != RAFT_VOTER || c.servers[i].id == g->raft_id) {
            continue;
        }
        others++;
        unsigned k = 0;
        while (k < v->n && v->ids[k] != c.servers[i].id) {
            k++;
        }
        if (k == ARRAY_LEN(v->ids)) {
            v->known = false;
        } else if (k == v->n) {
            v->ids[v->n++] = c.servers[i].id;
        }
    }
    v->known = v->known && others > 0;
    raft_configuration_close(&c);
}

static void find_voters(struct group *g, struct voters *v)
{
    const struct recovered_group *r = &g->mend->rec;
    struct journal *j = g->gs->o.journal;
    void *bytes;
    *v = (struct voters){.known = true};
    if (r->has_snapshot) {
        struct snapshot_meta s;
        v->known = !g->mend->snapshot && journal_read_blocking(j, &r->snapshot, &bytes) == 0;
        if (v->known) {
            v->known = group_snapshot_decode(bytes, r->snapshot.len, &s) == 0;
            if (v->known) {
                add_voters(g, v, s.conf.base, s.conf.len);
            }
            free(bytes);
        }
    }
    for (size_t i = 0; i < r->n_entries; i++) {
        const struct recovered_entry *e = &r->entries[i];
        if (e->type != RAFT_CHANGE || (r->has_snapshot && e->index <= r->snapshot_index)) {
            continue;
        }
        if (e->damaged || journal_read_blocking(j, &e->place, &bytes) != 0) {
            v->known = false;
            continue;
        }
        add_voters(g, v, bytes, e->place.len);
        free(bytes);
    }
    v->known = v->known && v->n > 0;
}

/* Every node that is up was asked, in vain. */
static void end_round(struct group *g)
{
    struct mend *m = g->mend;
    struct voters v;
    find_voters(g, &v);
    unsigned answered = 0, lack = 0;
    for (unsigned i = 0; i < v.n; i++) {
        for (unsigned k = 0; k < m->n_heard; k++) {
            answered += m->heard[k].raft_id == v.ids[i];
            lack += m->heard[k].raft_id == v.ids[i] && m->heard[k].lacks;
        }
    }
    if (v.known && lack == v.n && !m->snapshot) {
        drop(g);
        step(g);
        return;
    }
    m->rounds++;
    bool hopeless = answered == v.n && m->rounds >= MEND_SURE_ROUNDS;
    if (hopeless && !m->hopeless) {
        groups_log(g,
                   "every copy of %s %llu is damaged: this group stays closed until a node with an "
                   "intact copy returns",
                   m->snapshot ? "snapshot" : "entry", (unsigned long long)m->index);
    }
    next_question(m);
    m->hopeless = hopeless;
    m->rest_ms = group_now(g) + MEND_REST_MS;
}

/* ---- asking ---- */

static void step(struct group *g)
{
    struct mend *m = g->mend;
    if (m == NULL || g->state != GROUP_OPENING || m->adopting || m->asked != 0 || group_now(g) < m->rest_ms) {
        return;
    }
    if (!find_damage(g)) {
        if (m->writing == 0) {
            m->at = 0; /* all of it is looked at again, should something else be damaged now */
            group_mended(g, &m->rec);
        }
        return;
    }
    /* The replica cannot trim until it runs, so it may use half of the reserve file. */
    const struct journal *j = g->gs->o.journal;
    if (g->batches != NULL && (journal_crowded(j) || (journal_full(j) && m->writing > 0))) {
        return; /* the tick tries again */
    }
    uint32_t node = links_next_up(g->gs->links, m->cursor);
    if (node == 0) {
        end_round(g);
        return;
    }
    m->asked = m->cursor = node;
    m->asked_ms = group_now(g);
    struct link_message q = {.type = LINK_MEND, .group = g->id, .from = g->raft_id, .a = m->index, .d = ++m->request};
    if (m->snapshot) {
        q.flags = LINK_SNAPSHOT;
        q.term = m->rec.snapshot_term;
    } else {
        const struct recovered_entry *e = &m->rec.entries[m->at];
        q.term = e->term;
        q.b = (uint64_t)e->place.len << 32 | e->crc;
        q.c = e->a;
    }
    uint8_t end[MEND_END_SIZE];
    put_u64(end, last_index(&m->rec));
    put_u64(end + 8, known_term(&m->rec, last_index(&m->rec)));
    q.payload = end;
    q.payload_len = sizeof end;
    links_post(g->gs->links, node, &q);
}

void group_mend_data(struct group *g, uint32_t from_node, const struct link_message *msg)
{
    struct mend *m = g->mend;
    if (m == NULL || m->asked != from_node || msg->d != m->request || msg->a != m->index) {
        return;
    }
    group_enter(g);
    m->asked = 0;
    bool good = msg->c != 0 ? false : (msg->flags & LINK_SNAPSHOT) != 0 ? adopt(g, msg) : put_back(g, msg);
    if (!good && !m->snapshot && msg->c == SLUICE_E_NOT_FOUND && (msg->flags & LINK_GRANTED) != 0) {
        drop(g);
    } else if (!good && m->n_heard < ARRAY_LEN(m->heard)) {
        m->heard[m->n_heard++] = (struct heard){.raft_id = msg->from, .lacks = msg->c == SLUICE_E_NOT_FOUND};
    }
    step(g);
    group_leave(g);
}

/* The caller has entered the group. */
void group_mend_tick(struct group *g)
{
    struct mend *m = g->mend;
    m->asked_ms = max_u64(m->asked_ms, links_large_received_ms(g->gs->links, m->asked));
    if (links_is_delivering(g->gs->links, m->asked, LINK_CLASS_REPAIR)) {
        m->asked_ms = min_u64(m->asked_ms + g->heartbeat_ms, group_now(g));
    }
    if (m->asked != 0 && (group_now(g) - m->asked_ms > MEND_PATIENCE_MS || !links_peer_up(g->gs->links, m->asked))) {
        m->asked = 0;
    }
    step(g);
}

void group_mend_begin(struct group *g, const struct recovered_group *rec)
{
    struct mend *m = xcalloc(1, sizeof *m);
    m->rec = *rec;
    m->request = env_random_u64(g->gs->o.env); /* answers to a former life are not taken for ours */
    free(g->mend);
    g->mend = m;
    groups_log(g, "part of the log is damaged: fetching it from peers");
}

enum group_damage group_damage(const struct group *g, uint64_t *index)
{
    const struct mend *m = g->mend;
    *index = m != NULL ? m->index : 0;
    return m == NULL ? GROUP_SOUND : m->hopeless ? GROUP_ALL_COPIES_DAMAGED : GROUP_MENDING;
}
