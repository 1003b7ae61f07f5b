#include "client/agent/flow.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/err.h"

void flow_open(struct flow *f, const struct flow_settings *settings)
{
    char why[ERR_MAX]; /* settings.c has tried them */
    *f = (struct flow){.settings = settings};
    f->cutter.as_is = settings->as_is;
    if (settings->record_start != NULL) {
        f->cutter.start = pattern_open(settings->record_start, PATTERN_AT_START, why);
    }
    if (settings->footer != NULL) {
        f->footer = pattern_open(settings->footer, PATTERN_WHOLE, why);
    }
    TAILQ_INIT(&f->contents);
}

void flow_close(struct flow *f)
{
    while (!TAILQ_EMPTY(&f->contents)) {
        flow_remove(f, TAILQ_FIRST(&f->contents));
    }
    pattern_close(f->cutter.start);
    pattern_close(f->footer);
}

static struct content_bucket *bucket(const struct flow *f, dev_t dev, ino_t ino)
{
    return (struct content_bucket *)&f->table[(ino ^ dev * 31) % FLOW_TABLE];
}

void flow_add(struct flow *f, struct content *c)
{
    TAILQ_INSERT_TAIL(&f->contents, c, others);
    LIST_INSERT_HEAD(bucket(f, c->dev, c->ino), c, same_hash);
    f->n_contents++;
}

void flow_remove(struct flow *f, struct content *c)
{
    TAILQ_REMOVE(&f->contents, c, others);
    LIST_REMOVE(c, same_hash);
    f->n_contents--;
    content_free(c);
}

struct content *flow_find(const struct flow *f, dev_t dev, ino_t ino)
{
    struct content *c;
    LIST_FOREACH(c, bucket(f, dev, ino), same_hash)
    {
        if (c->ino == ino && c->dev == dev) {
            return c;
        }
    }
    return NULL;
}

void flow_move(struct flow *f, struct content *c, const char *path, const struct stat *st)
{
    LIST_REMOVE(c, same_hash);
    content_close(c);
    content_moved(c, path, st);
    c->look_ms = 0;
    LIST_INSERT_HEAD(bucket(f, c->dev, c->ino), c, same_hash);
}

void flow_part(struct flow *f, struct content *c)
{
    uint64_t size = c->size, time_ns = c->time_ns;
    flow_move(f, c, c->path, &(struct stat){0});
    c->size = size;
    c->time_ns = time_ns;
    c->look_ms = UINT64_MAX;
    f->counts.rotations += !c->rotated;
    c->rotated = true;
    c->finished = c->finished || content_is_nothing(c);
}
