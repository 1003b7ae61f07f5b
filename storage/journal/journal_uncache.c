/* Evicts follower writes from the page cache. A follower's copy of a record is rarely read before
 * the node becomes the shard's leader. Reusing the freed pages for the next block costs a third as
 * much as fresh pages, and data that consumers do read stays cached longer. */
#include "storage/journal/journal_impl.h"

enum { JOB_BYTES_MIN = 256 * 1024 }; /* bytes to collect before a job is worthwhile */

static void uncache_work(struct env_job *job)
{
    struct uncache *u = container_of(job, struct uncache, job);
    struct env *env = container_of(u, struct journal, uncache)->env;
    for (size_t i = 0; i < u->n_sent; i++) {
        const struct uncached *s = &u->sent[i];
        env_file_uncache(env, s->segment->file, s->from, s->to - s->from);
    }
}

static void uncache_done(struct env_job *job)
{
    struct uncache *u = container_of(job, struct uncache, job);
    struct journal *j = container_of(u, struct journal, uncache);
    for (size_t i = 0; i < u->n_sent; i++) {
        segment_unpin(j, u->sent[i].segment);
    }
    u->n_sent = 0;
    journal_unref(j);
}

static void submit_uncache(struct journal *j)
{
    struct uncache *u = &j->uncache;
    for (size_t i = 0; i < u->n; i++) {
        struct segment *s = segment_find(j, u->next[i].number);
        if (s != NULL && s->file != NULL) {
            u->sent[u->n_sent] = u->next[i];
            u->sent[u->n_sent++].segment = s;
            s->pins++;
        }
    }
    u->n = 0;
    u->bytes = 0;
    if (u->n_sent > 0) {
        j->refs++;
        env_job_submit(j->env, ENV_QUEUE_SYNC, &u->job, uncache_work, uncache_done);
    }
}

/* Queues the whole pages between `from` and `to` in the segment for eviction. If the queue is full,
 * they stay cached. */
static void add_range(struct uncache *u, const struct segment *s, uint64_t from, uint64_t to)
{
    from = ALIGN_UP(from, JF_ALIGN);
    to = to / JF_ALIGN * JF_ALIGN;
    if (from >= to) {
        return;
    }
    struct uncached *last = u->n > 0 ? &u->next[u->n - 1] : NULL;
    if (last != NULL && last->number == s->number && last->to == from) {
        last->to = (uint32_t)to;
    } else if (u->n < ARRAY_LEN(u->next)) {
        u->next[u->n++] =
            (struct uncached){.number = s->number, .from = (uint32_t)from, .to = (uint32_t)to};
    } else {
        return;
    }
    u->bytes += to - from;
}

void uncache_unit(struct journal *j, const struct unit *unit)
{
    if (unit->length <= JF_ALIGN) {
        return; /* small, occasional writes are not worth it */
    }
    struct uncache *u = &j->uncache;
    const struct jf_dirent *dir = unit->segment->dir + unit->first_dir;
    uint64_t from = unit->pos;
    for (size_t i = 0; i < unit->n; i++) {
        if (kind_is_stored(dir[i].kind) && !unit->records[i].unread) {
            add_range(u, unit->segment, from, dir[i].pos);
            from = (uint64_t)dir[i].pos + dir[i].len;
        }
    }
    add_range(u, unit->segment, from, unit->pos + unit->length);
    if (u->n_sent == 0 && (u->bytes >= JOB_BYTES_MIN || u->n == ARRAY_LEN(u->next))) {
        submit_uncache(j);
    }
}
