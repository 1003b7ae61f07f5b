#include "client/agent/flow.h"

#include <stdlib.h>

#include "client/agent/file_list.h"
#include "client/agent/records.h"
#include "client/agent/resume.h"
#include "proto/base.h"
#include "proto/util/err.h"

/* space that a record of joined lines leaves for what dataProcessingOptions add */
enum { JOINED_RESERVE = 4096 };

static uint64_t hash_processing(const struct flow_settings *s)
{
    if (s->options == NULL && s->record_start == NULL && s->footer == NULL) {
        return 0;
    }
    struct strbuf text = {0};
    char *options = json_dumps(s->options, JSON_COMPACT | JSON_SORT_KEYS);
    const char *parts[] = {options, s->record_start, s->footer};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        strbuf_printf(&text, "%s\n", parts[i] != NULL ? parts[i] : "");
    }
    uint64_t hash = fingerprint_make(text.data, text.len).hash;
    strbuf_free(&text);
    free(options);
    return hash >> 1; /* JSON integers are signed */
}

void flow_open(struct flow *f, const struct flow_settings *settings)
{
    char err[ERR_MAX]; /* unused: settings.c has already validated the patterns */
    *f = (struct flow){.settings = settings, .processing = hash_processing(settings)};
    f->splitter.as_is = settings->as_is;
    f->splitter.charset = settings->charset;
    f->splitter.joined_max = records_size_max(settings) - JOINED_RESERVE;
    if (settings->record_start != NULL) {
        f->splitter.start = pattern_open(settings->record_start, PATTERN_AT_START, err);
    }
    if (settings->footer != NULL) {
        f->footer = pattern_open(settings->footer, PATTERN_WHOLE, err);
    }
    TAILQ_INIT(&f->files);
}

void flow_close(struct flow *f)
{
    while (!TAILQ_EMPTY(&f->files)) {
        flow_remove(f, TAILQ_FIRST(&f->files));
    }
    id_table_deinit(&f->by_inode);
    pattern_close(f->splitter.start);
    pattern_close(f->footer);
    resume_finish(f);
}

static void index_add(struct flow *f, struct logfile *c)
{
    if (c->ino != 0) {
        id_table_add(&f->by_inode, c->ino, c);
    }
}

static void index_remove(struct flow *f, const struct logfile *c)
{
    if (c->ino != 0) {
        id_table_remove(&f->by_inode, c->ino, c);
    }
}

void flow_add(struct flow *f, struct logfile *c)
{
    c->default_encoding = charset_encoding(f->settings->charset);
    TAILQ_INSERT_TAIL(&f->files, c, flow_link);
    index_add(f, c);
    f->n_files++;
}

void flow_remove(struct flow *f, struct logfile *c)
{
    if (f->next_to_read == c) {
        f->next_to_read = NULL;
    }
    TAILQ_REMOVE(&f->files, c, flow_link);
    index_remove(f, c);
    f->n_files--;
    logfile_free(c);
}

struct logfile *flow_find(const struct flow *f, dev_t dev, ino_t ino)
{
    return ID_TABLE_FIND(&f->by_inode, ino, struct logfile, c, c->dev == dev);
}

void flow_move(struct flow *f, struct logfile *c, const char *path, const struct stat *st)
{
    index_remove(f, c);
    logfile_close(c);
    c->size = logfile_data_size(c);
    c->padding = (struct logfile_padding){0};
    c->end_mtime_ns = 0;
    if (st->st_ino != 0) {
        free(c->real_path);
        c->real_path = NULL;
        c->birth_ns = c->listed_size = 0;
    }
    logfile_set_path(c, path, st);
    if (c->finished && c->ino != 0) { /* otherwise it is recorded when the file is opened */
        uint64_t birth_ns = file_birth_ns(c->path);
        c->birth_ns = logfile_is_at(c, c->path) ? birth_ns : 0;
    }
    c->poll_due_ms = 0;
    index_add(f, c);
}

void flow_detach(struct flow *f, struct logfile *c)
{
    uint64_t size = logfile_data_size(c), time_ns = c->mtime_ns;
    flow_move(f, c, c->path, &(struct stat){0});
    c->size = size;
    c->mtime_ns = time_ns;
    c->poll_due_ms = UINT64_MAX;
    f->counts.rotations += !c->rotated;
    c->rotated = true;
    c->finished = c->finished || logfile_vanished_empty(c);
}
