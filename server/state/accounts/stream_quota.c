/* See stream_quota.h. */
#include "server/state/accounts/stream_quota.h"

#include <inttypes.h>
#include <stdio.h>

#include "proto/error.h"
#include "proto/internal_stream.h"
#include "proto/util/lower_bound.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/reshard_plan.h"

enum { FLAG_ON_DEMAND = 1, FLAGS_UNUSED = 14, FLAG_TOMBSTONES = 16, FLAG_CREATOR = 128 };
enum { EXCESS_SHIFT = 5 };

bool stream_creator_is_valid(const char *name)
{
    size_t n =
        strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_+=,.@-/");
    return n > 0 && n < CREATOR_SIZE && name[n] == '\0';
}

void stream_flags_encode(bool on_demand, enum storage_excess excess, const char *creator,
                         struct out_buffer *out)
{
    bool named = creator[0] != '\0';
    out_u8(out, (uint8_t)(on_demand | (excess & 3) << EXCESS_SHIFT |
                          ((excess & EXCESS_ADMITS_TOMBSTONES) != 0 ? FLAG_TOMBSTONES : 0) |
                          (named ? FLAG_CREATOR : 0)));
    if (named) {
        out_text(out, creator);
    }
}

enum storage_excess stream_flags_decode(bool *on_demand, char creator[CREATOR_SIZE],
                                        struct cursor *c)
{
    uint8_t flags = cursor_u8(c);
    enum storage_excess excess = flags >> EXCESS_SHIFT & 3;
    *on_demand = flags & FLAG_ON_DEMAND;
    c->bad |= (flags & FLAGS_UNUSED) != 0 || excess > EXCESS_OF_ACCOUNT;
    if ((flags & FLAG_CREATOR) != 0) {
        cursor_text(c, creator, CREATOR_SIZE);
        c->bad = c->bad || !stream_creator_is_valid(creator);
    }
    return (flags & FLAG_TOMBSTONES) != 0 ? excess | EXCESS_ADMITS_TOMBSTONES : excess;
}

/* ---- shards ---- */

static bool counts_shards(const char *name)
{
    const struct internal_kind *kind = internal_stream_find(name, NULL);
    return kind == NULL || (!kind->has_items && kind->type != INTERNAL_COMPACTED_COPY &&
                            kind->type != INTERNAL_DEAD_LETTERS);
}

static uint64_t count_wanted_partitions(const struct map_stream *s)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < s->n_partitions; i++) {
        n += s->partitions[i].wanted;
    }
    return n;
}

uint64_t stream_quota_shards(const struct map_stream *s)
{
    if (s->status == STREAM_DELETING || !counts_shards(s->name)) {
        return 0;
    }
    if (s->target != 0) { /* the steps toward a target open and close temporary shards */
        return s->target + count_wanted_partitions(s);
    }
    uint64_t splits = 0;
    for (unsigned i = 0; i < s->n_reshards; i++) {
        splits += s->reshards[i].n_children == 2 && !s->reshards[i].decided;
    }
    return reshard_open_count(s) + max_u64(splits, count_wanted_partitions(s));
}

/* The sorted streams of either a machine or a map, and their quotas. */
struct quota_view {
    const struct access_state *access;
    unsigned n_streams;
    struct map_stream *const *of_machine;
    const struct cluster_map *of_map;
    const char *replaced; /* the name of a stream that does not count, or NULL */
    /* If this is set, what is available is divided among the streams with raised limits. */
    const struct settings *settings;
    uint64_t now_ms;
};

static const struct map_stream *get_stream(const struct quota_view *v, unsigned i)
{
    sluice_assert(v->of_map != NULL || v->of_machine != NULL);
    return v->of_map != NULL ? cluster_map_at(v->of_map, i) : v->of_machine[i];
}

static uint64_t count_available(const struct quota_view *v, struct quota_subject who,
                                uint64_t wanted, char err[ERR_MAX])
{
    uint64_t limit = quota_state_effective(v->access, who).of[QUOTA_SHARDS], used = 0, raised = 0;
    if (limit == 0) {
        return UINT64_MAX;
    }
    bool of_user = who.scope == QUOTA_OF_USER;
    unsigned i =
        LOWER_BOUND(k, v->n_streams, map_stream_compare(get_stream(v, k), who.account, "") < 0);
    for (; i < v->n_streams && strcmp(get_stream(v, i)->account, who.account) == 0; i++) {
        const struct map_stream *s = get_stream(v, i);
        if ((!of_user || strcmp(s->creator, who.user) == 0) &&
            (v->replaced == NULL || strcmp(s->name, v->replaced) != 0)) {
            used += stream_quota_shards(s);
            raised +=
                v->settings != NULL && v->now_ms < map_scaling_raised_until_ms(s, v->settings);
        }
    }
    uint64_t available = limit - min_u64(used, limit);
    if (available < wanted) {
        err_set(err,
                "the shard quota of %s %s is %" PRIu64 ", with %" PRIu64 " in use and %" PRIu64
                " more requested: delete or shrink streams, or have the quota raised",
                of_user ? "user" : "account", of_user ? who.user : who.account, limit, used,
                wanted);
    }
    return available / max_u64(raised, 1);
}

static uint64_t count_available_to_both(const struct quota_view *v, const char *account,
                                        const char *creator, uint64_t wanted, char err[ERR_MAX])
{
    const struct quota_subject user = {QUOTA_OF_USER, account, creator};
    const struct quota_subject all = {QUOTA_OF_ACCOUNT, account, ""};
    uint64_t n = creator[0] != '\0' ? count_available(v, user, wanted, err) : UINT64_MAX;
    return min_u64(n, count_available(v, all, wanted, err));
}

uint64_t shard_quota_available(const struct controller_machine *m, const char *account,
                               const char *creator, uint64_t wanted, char err[ERR_MAX])
{
    const struct quota_view v = {m->access, m->n_streams, .of_machine = m->streams};
    return count_available_to_both(&v, account, creator, wanted, err);
}

bool shard_quota_fits(const struct cluster_map *map, const char *account, const char *creator,
                      uint64_t wanted, char err[ERR_MAX])
{
    const struct quota_view v = {map->access, map->n_streams, .of_map = map};
    return count_available_to_both(&v, account, creator, wanted, err) >= wanted;
}

uint32_t shard_quota_raised_share(const struct cluster_map *map, const struct map_stream *s,
                                  const struct settings *settings, uint64_t now_ms)
{
    if (now_ms >= map_scaling_raised_until_ms(s, settings)) {
        return s->n_open;
    }
    char unused[ERR_MAX];
    const struct quota_view v = {map->access, map->n_streams, .of_map = map, .settings = settings,
                                 .now_ms = now_ms};
    uint64_t more = count_available_to_both(&v, s->account, s->creator, 0, unused);
    return (uint32_t)(s->n_open + min_u64(more, STREAM_SHARDS_MAX));
}

static bool admits(const struct controller_machine *m, const char *account, const char *creator,
                   uint64_t n, char err[ERR_MAX])
{
    return n == 0 || shard_quota_available(m, account, creator, n, err) >= n;
}

static bool admits_image(const struct controller_machine *m, const struct controller_entry *e,
                         char err[ERR_MAX])
{
    struct controller_machine *image = NULL;
    bool admitted = true;
    if (controller_machine_restore(&image, e->image, e->image_len) == SLUICE_E_OK) {
        for (unsigned i = 0; i < image->n_streams && admitted; i++) { /* only one of them counts */
            const struct map_stream *s = image->streams[i];
            /* A dry run precedes the deletion of the stream that it replaces. */
            const struct quota_view v = {m->access, m->n_streams, m->streams, .replaced = s->name};
            const uint64_t n = stream_quota_shards(s);
            admitted = count_available_to_both(&v, s->account, s->creator, n, err) >= n;
        }
        controller_machine_free(image);
    }
    return admitted;
}

static uint64_t count_added_partitions(const struct map_stream *s, const struct controller_entry *e)
{
    if (e->target >= s->n_partitions) {
        return e->partition_op == PARTITION_OP_ADD ? e->target - s->n_partitions : 0;
    }
    const struct map_partition *p = &s->partitions[e->target];
    const struct map_shard *last = cluster_map_shard(s, p->last_shard);
    bool writes =
        e->partition_op == PARTITION_OP_WRITE || e->partition_op == PARTITION_OP_WRITE_KEYLESS;
    return writes && !p->wanted && (last == NULL || last->closed);
}

/* A step toward a target and a PARTITION_SPLIT were admitted with their request. */
static uint64_t count_added_shards(const struct map_stream *s, const struct controller_entry *e)
{
    switch (e->kind) {
    case CONTROLLER_RESHARD_BEGIN:
    case CONTROLLER_SCALE:
        return e->n_parents == 1 && e->target == 0;
    case CONTROLLER_RESHARD_TARGET:
        return e->target - min_u64(e->target, reshard_open_count(s));
    case CONTROLLER_PARTITION:
        return count_added_partitions(s, e);
    default:
        return 0;
    }
}

bool shard_quota_admits(const struct controller_machine *m, const struct controller_entry *e,
                        char err[ERR_MAX])
{
    struct controller_result known;
    if (!quota_state_any(m->access) || controller_machine_known_request(m, e->request_id, &known)) {
        return true;
    }
    if (controller_entry_creates_stream(e->kind)) {
        return !counts_shards(e->name) || admits(m, e->account, e->creator, e->shards, err);
    }
    if (e->kind == CONTROLLER_ADOPT) { /* a whole cluster brings its own quotas */
        return e->owner != 0 || admits_image(m, e, err);
    }
    const struct map_stream *s = machine_stream_by_id(m, e->stream_id);
    return s == NULL || admits(m, s->account, s->creator, count_added_shards(s, e), err);
}

/* ---- stored bytes ---- */

bool stream_quota_guards_puts(const struct map_stream *s)
{
    const struct internal_kind *kind = internal_stream_find(s->name, NULL);
    return kind == NULL || kind->type == INTERNAL_DIRECT_PUTS || kind->type == INTERNAL_LOG_EVENTS;
}

int machine_stream_excess(struct controller_machine *m, const struct controller_entry *e)
{
    struct map_stream *s = machine_stream_by_id(m, e->stream_id);
    if (s == NULL) {
        return SLUICE_E_NOT_FOUND;
    }
    s->excess = e->excess;
    return SLUICE_E_OK;
}

/* ---- deleted users ---- */

void machine_quota_forget(struct controller_machine *m, const struct access_entry *deletion)
{
    char user[sizeof "role/" + ACCESS_NAME_MAX];
    snprintf(user, sizeof user, "%s%s", deletion->type == ACCESS_ROLE ? "role/" : "",
             deletion->name);
    uint8_t body[QUOTA_BODY_BYTES];
    const struct quota_subject who = {QUOTA_OF_USER, deletion->account, user};
    const struct access_entry e = quota_entry_make(m->access, who, &(struct quota_values){0}, body);
    int code;
    struct access_state *next = access_state_apply(m->access, &e, m->index, &code);
    if (next != NULL) {
        access_state_unref(m->access);
        m->access = next;
    }
}
