/* client_fake_application.h: the fake cluster's consumer group, with leases, lease counters and
 * checkpoints for the shards of stream "s".
 *
 * A free lease goes to the first worker that requests it. A test can reserve a lease for a worker,
 * request a handover, revoke a lease, or drop requests. */
#ifndef SLUICE_CLIENT_FAKE_APPLICATION_H
#define SLUICE_CLIENT_FAKE_APPLICATION_H

#include "tests/unit/client/client_fake.h"

struct fake_lease {
    char worker[129]; /* name of the lease holder; "" if the lease is free */
    uint64_t counter, until_ns;
    bool started, wanted;
    uint64_t offset;
    uint32_t sub;
    bool ended;
    const char *only; /* name prefix of the workers that may take the lease; NULL for any worker */
    unsigned checkpoints;
    uint64_t records_in; /* the cumulative count that the holder has reported */
    uint8_t note[4096];
    size_t note_len;
};

struct fake_application {
    struct fake *fake;
    struct fake_lease leases[FAKE_SHARDS];
    uint64_t run;
    uint32_t lease_ms;
    bool mute;        /* requests get no reply */
    bool full;        /* checkpoints that enlarge a note fail with SLUICE_E_LIMIT */
    int refuse;       /* error code for heartbeats; 0 for none */
    int refuse_saves; /* error code for checkpoint requests; 0 for none */
    unsigned syncs, saves, left, max_checkpoints_per_request, releases;
    int start_kind; /* kind of start position in the latest heartbeat */
};

static inline bool fake_parents_done(struct fake_application *a, const struct fake_shard *s)
{
    return !s->has_parent || a->leases[s->parent].ended;
}

static inline void fake_sync(struct fake_application *a, struct fake_conn *c, const struct frame *f)
{
    Sluice__ApplicationSync *m = sluice__application_sync__unpack(NULL, f->message_len, f->message);
    uint64_t now = env_now_ns(a->fake->env);
    uint32_t own = 0;
    a->syncs++;
    a->left += m->leaving;
    a->start_kind = (int)m->start->kind;
    assert_int_equal(m->n_streams, 1);
    assert_string_equal(m->streams[0], "s");
    for (size_t i = 0; i < m->n_held; i++) {
        struct fake_lease *l = &a->leases[m->held[i]->id->shard];
        if (strcmp(l->worker, m->worker) == 0 && l->counter == m->held[i]->counter &&
            m->run == a->run) {
            l->until_ns = now + a->lease_ms * 1000000ull;
            if (m->held[i]->released) {
                l->worker[0] = 0;
                l->wanted = false;
                a->releases++;
            }
        }
    }
    Sluice__ApplicationSyncReply r = SLUICE__APPLICATION_SYNC_REPLY__INIT;
    Sluice__Lease leases[FAKE_SHARDS], *list[FAKE_SHARDS];
    Sluice__LeaseId ids[FAKE_SHARDS];
    Sluice__Checkpoint checkpoints[FAKE_SHARDS];
    Sluice__JobCounts counts[FAKE_SHARDS];
    Sluice__Position start = SLUICE__POSITION__INIT;
    start.kind = m->start->kind;
    for (uint32_t i = 0; i < FAKE_SHARDS; i++) {
        own += strcmp(a->leases[i].worker, m->worker) == 0;
    }
    for (uint32_t i = 0; i < FAKE_SHARDS; i++) {
        struct fake_lease *l = &a->leases[i];
        struct fake_shard *s = fake_shard(a->fake, i);
        bool free = l->worker[0] == 0 || l->until_ns <= now;
        bool may = l->only == NULL || strncmp(l->only, m->worker, strlen(l->only)) == 0;
        if (s != NULL && free && may && !m->leaving && !l->ended && fake_parents_done(a, s) &&
            (m->leases_max == 0 || own < m->leases_max)) {
            snprintf(l->worker, sizeof l->worker, "%s", m->worker);
            l->counter++;
            own++;
            l->until_ns = now + a->lease_ms * 1000000ull;
        }
        if (s == NULL || strcmp(l->worker, m->worker) != 0) {
            continue;
        }
        Sluice__Lease *o = &leases[r.n_leases];
        sluice__lease__init(o);
        sluice__lease_id__init(&ids[i]);
        sluice__checkpoint__init(&checkpoints[i]);
        ids[i].stream = (char *)(uintptr_t) "s";
        ids[i].stream_id = (ProtobufCBinaryData){16, a->fake->stream_id};
        ids[i].shard = i;
        checkpoints[i].offset = l->offset;
        checkpoints[i].sub = l->sub;
        checkpoints[i].ended = l->ended;
        checkpoints[i].note = (ProtobufCBinaryData){l->note_len, l->note};
        o->id = &ids[i];
        o->worker = l->worker;
        o->counter = l->counter;
        o->started = l->started;
        o->checkpoint = l->started ? &checkpoints[i] : NULL;
        start.kind = s->has_parent ? SLUICE__POSITION__KIND__TRIM_HORIZON : m->start->kind;
        o->start = &start;
        o->wanted = l->wanted;
        sluice__job_counts__init(&counts[i]);
        counts[i].records_in = l->records_in;
        o->holder_counts = l->records_in > 0 ? &counts[i] : NULL;
        list[r.n_leases++] = o;
    }
    r.run = a->run;
    r.leases = list;
    r.lease_ms = a->lease_ms;
    r.workers = 1;
    r.sync_ms = 20;
    sluice__application_sync__free_unpacked(m, NULL);
    fake_answer(c, FRAME_APPLICATION_SYNC_REPLY, f->correlation, &r, NULL, 0);
}

static inline void fake_save(struct fake_application *a, struct fake_conn *c, const struct frame *f)
{
    Sluice__ApplicationCheckpoint *m =
        sluice__application_checkpoint__unpack(NULL, f->message_len, f->message);
    uint32_t codes[FAKE_SHARDS];
    Sluice__ApplicationCheckpointReply r = SLUICE__APPLICATION_CHECKPOINT_REPLY__INIT;
    a->max_checkpoints_per_request = m->n_checkpoints > a->max_checkpoints_per_request
                                         ? (unsigned)m->n_checkpoints
                                         : a->max_checkpoints_per_request;
    if (a->refuse_saves != 0) {
        sluice__application_checkpoint__free_unpacked(m, NULL);
        fake_error(c, f->correlation, a->refuse_saves, 0);
        return;
    }
    a->saves++;
    for (size_t i = 0; i < m->n_checkpoints; i++) {
        const Sluice__ApplicationCheckpoint__One *o = m->checkpoints[i];
        struct fake_lease *l = &a->leases[o->id->shard];
        bool holder =
            strcmp(l->worker, m->worker) == 0 && l->counter == o->counter && m->run == a->run;
        bool back =
            l->started && (o->checkpoint->offset < l->offset ||
                           (o->checkpoint->offset == l->offset && o->checkpoint->sub < l->sub));
        bool full = a->full && o->checkpoint->note.len > l->note_len;
        codes[r.n_codes++] = !holder ? SLUICE_E_SUPERSEDED
                             : back  ? SLUICE_E_INVALID
                             : full  ? SLUICE_E_LIMIT
                                     : 0;
        if (holder && !back && !full) {
            l->started = true;
            l->offset = o->checkpoint->offset;
            l->sub = o->checkpoint->sub;
            l->ended = l->ended || o->checkpoint->ended;
            l->note_len = o->checkpoint->note.len;
            for (size_t k = 0; k < l->note_len; k++) {
                l->note[k] = o->checkpoint->note.data[k];
            }
            l->records_in = o->counts != NULL ? o->counts->records_in : l->records_in;
            l->checkpoints++;
        }
    }
    r.codes = codes;
    sluice__application_checkpoint__free_unpacked(m, NULL);
    fake_answer(c, FRAME_APPLICATION_CHECKPOINT_REPLY, f->correlation, &r, NULL, 0);
}

static inline bool fake_application_frame(struct fake_application *a, struct fake_conn *c,
                                          const struct frame *f)
{
    if (f->kind != FRAME_APPLICATION_SYNC && f->kind != FRAME_APPLICATION_CHECKPOINT) {
        return false;
    }
    if (a->mute) {
        return true;
    }
    if (a->fake->shards[0].leader != c->node->id) {
        fake_error(c, f->correlation, SLUICE_E_NOT_LEADER, a->fake->shards[0].leader);
    } else if (f->kind == FRAME_APPLICATION_SYNC && a->refuse != 0) {
        fake_error(c, f->correlation, a->refuse, 0);
    } else if (f->kind == FRAME_APPLICATION_SYNC) {
        fake_sync(a, c, f);
    } else {
        fake_save(a, c, f);
    }
    return true;
}

#endif
