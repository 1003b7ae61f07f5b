/* store_damage_report.c: see store_damage_report.h. */
#include "server/tiering/control/store_damage_report.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/internal_stream.h"
#include "proto/unpack.h"
#include "server/state/accounts/freed_names.h"
#include "server/state/restore/restore_image.h"
#include "server/tiering/store/backup_reader.h"
#include "server/tiering/store/unfinished_copy.h"

enum { REPORT_MAX = 5000 };

static void free_message(Sluice__StoreDamage *m)
{
    free(m->object);
    free(m->problem);
    free(m->stream);
    free(m->account);
    free(m);
}

void damage_report_deinit(struct damage_report *r)
{
    for (size_t i = 0; i < r->n; i++) {
        free_message(r->v[i]);
    }
    free(r->v);
    *r = (struct damage_report){0};
}

void damage_report_add(struct damage_report *r, const Sluice__StoreDamage *m)
{
    Sluice__StoreDamage more = SLUICE__STORE_DAMAGE__INIT;
    if (r->elsewhere + r->n > REPORT_MAX) {
        return;
    }
    if (r->elsewhere + r->n == REPORT_MAX) {
        more.problem = (char *)"more objects are affected than can be listed; see the nodes' logs";
        m = &more;
    }
    Sluice__StoreDamage *copy = xmalloc(sizeof *copy);
    sluice__store_damage__init(copy);
    copy->object = xstrdup(m->object);
    copy->problem = xstrdup(m->problem);
    copy->stream = xstrdup(m->stream);
    copy->account = xstrdup(m->account);
    copy->shard = m->shard;
    copy->from_offset = m->from_offset;
    copy->to_offset = m->to_offset;
    copy->repaired = m->repaired;
    copy->reason = m->reason;
    r->v = xrealloc(r->v, (r->n + 1) * sizeof(Sluice__StoreDamage *));
    r->v[r->n++] = copy;
}

void damage_report_add_list(struct damage_report *r, const struct damage_list *list,
                            const struct cluster_map *map)
{
    for (size_t i = 0; list != NULL && map != NULL && i < list->n; i++) {
        const struct damage_item *item = &list->v[i];
        const struct map_stream *s = cluster_map_stream_by_id(map, item->stream_id);
        if (s == NULL) {
            continue;
        }
        Sluice__StoreDamage m = SLUICE__STORE_DAMAGE__INIT;
        m.object = (char *)(uintptr_t)item->object;
        m.problem = (char *)(uintptr_t)item->problem;
        m.stream = (char *)(uintptr_t)s->name;
        m.account = (char *)(uintptr_t)s->account;
        m.shard = item->shard;
        m.from_offset = item->from;
        m.to_offset = item->to;
        m.repaired = item->repaired;
        m.reason = item->at_restore ? SLUICE_REASON_FOUND_AT_RESTORE : SLUICE_REASON_OTHER;
        damage_report_add(r, &m);
    }
}

/* Returns true if the reader would have returned a later backup, had this object been intact. */
static bool has_lost_round(const struct backup_reader *reader, const char *name)
{
    struct backup_point lost = {0};
    const struct backup_state_name *used = &reader->point.name;
    if (!backup_point_parse(name, &lost) &&
        (reader->at_ms != 0 || !backup_state_name_parse(name, &lost.name))) {
        return false;
    }
    return lost.name.owner != used->owner ? lost.name.owner > used->owner
                                          : lost.name.round > used->round;
}

void damage_report_add_skipped(struct damage_report *r, const struct backup_reader *reader)
{
    for (unsigned i = 0; i < reader->n_skipped; i++) {
        const struct backup_skipped *skipped = &reader->skipped[i];
        char problem[ERR_MAX];
        Sluice__StoreDamage m = SLUICE__STORE_DAMAGE__INIT;
        m.object = (char *)(uintptr_t)skipped->name;
        m.repaired = !has_lost_round(reader, skipped->name);
        err_set(problem, "%s%s", skipped->reason,
                m.repaired ? "" : "; an earlier restore point is used");
        m.problem = problem;
        damage_report_add(r, &m);
    }
}

static void add_stream(struct damage_report *r, const struct map_stream *s, const char *problem,
                       bool repaired)
{
    Sluice__StoreDamage m = SLUICE__STORE_DAMAGE__INIT;
    m.problem = (char *)(uintptr_t)problem;
    m.stream = (char *)(uintptr_t)s->name;
    m.account = (char *)(uintptr_t)s->account;
    m.repaired = repaired;
    damage_report_add(r, &m);
}

void damage_report_add_unfinished(struct damage_report *r, const struct cluster_map *map,
                                  const struct backup_table *table)
{
    unsigned position = 0;
    for (const struct map_stream *s; (s = unfinished_copy_next(map, table, &position)) != NULL;) {
        add_stream(r, s, UNFINISHED_COPY_PROBLEM, false);
    }
}

/* The first user's keys survive, and a user without keys has nothing that its namesake lacks. */
static void add_discarded_user(struct damage_report *r, const struct access_object *o,
                               const struct cluster_map *backup)
{
    Sluice__UserInfo *user = sluice__user_info__unpack(unpack_memory(), o->n, o->body);
    bool has_secrets = user != NULL && user->n_keys + user->n_passwords > 0;
    bool is_replaced = access_state_find(backup->access, ACCESS_USER, o->account, o->name) != NULL;
    sluice__user_info__free_unpacked(user, NULL);
    if (strcmp(o->name, FIRST_USER) != 0 && (has_secrets || !is_replaced)) {
        char problem[ERR_MAX];
        err_set(problem, "the new cluster's user %s is %s", o->name,
                is_replaced ? "replaced by the backup's, which has other access keys"
                            : "discarded, with its access keys");
        Sluice__StoreDamage m = SLUICE__STORE_DAMAGE__INIT;
        m.problem = problem;
        m.account = (char *)(uintptr_t)o->account;
        m.repaired = true;
        damage_report_add(r, &m);
    }
}

void damage_report_add_discarded(struct damage_report *r, const struct cluster_map *map,
                                 const struct cluster_map *backup)
{
    for (unsigned i = 0; i < access_state_position(map->access, ACCESS_POLICY, "", ""); i++) {
        add_discarded_user(r, &map->access->objects[i], backup);
    }
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        if (restore_discards_stream(s, map->level)) {
            char title[STREAM_TITLE_MAX], problem[ERR_MAX];
            err_set(problem, "the new cluster's %s is discarded, with its positions",
                    stream_title(s->name, title));
            add_stream(r, s, problem, true);
        }
    }
}

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_messages(const void *left, const void *right)
{
    const Sluice__StoreDamage *a = *(Sluice__StoreDamage *const *)left;
    const Sluice__StoreDamage *b = *(Sluice__StoreDamage *const *)right;
    int order = strcmp(a->account, b->account);
    order = order != 0 ? order : strcmp(a->stream, b->stream);
    order = order != 0 ? order : compare_numbers(a->shard, b->shard);
    order = order != 0 ? order : compare_numbers(a->from_offset, b->from_offset);
    order = order != 0 ? order : compare_numbers(a->to_offset, b->to_offset);
    order = order != 0 ? order : compare_numbers(a->repaired, b->repaired);
    return order != 0 ? order : strcmp(a->object, b->object);
}

void damage_report_sort(struct damage_report *r)
{
    size_t n = 0;
    if (r->n > 1) {
        qsort(r->v, r->n, sizeof(Sluice__StoreDamage *), compare_messages);
    }
    for (size_t i = 0; i < r->n; i++) {
        if (n > 0 && compare_messages(&r->v[n - 1], &r->v[i]) == 0) {
            free_message(r->v[i]);
        } else {
            r->v[n++] = r->v[i];
        }
    }
    r->n = n;
}

void damage_report_subtract(struct damage_report *r, const struct damage_report *other)
{
    size_t n = 0;
    for (size_t i = 0; i < r->n; i++) {
        if (other->n > 0 && bsearch(&r->v[i], other->v, other->n, sizeof(Sluice__StoreDamage *),
                                    compare_messages) != NULL) {
            free_message(r->v[i]);
        } else {
            r->v[n++] = r->v[i];
        }
    }
    r->n = n;
}
