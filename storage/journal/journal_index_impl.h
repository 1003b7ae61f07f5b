/* journal_index_impl.h: what the files journal_index*.c share, and what the rest of the journal
 * calls in them. */
#ifndef SLUICE_JOURNAL_INDEX_IMPL_H
#define SLUICE_JOURNAL_INDEX_IMPL_H

#include "storage/journal/journal_impl.h"
#include "storage/journal/journal_index.h"

/* ---- journal_index_file.c: these functions block, and may run on a helper thread ---- */

/* A copy of what is needed to read a sealed segment, so that a helper thread shares nothing with
 * the loop. The segment must stay pinned. */
struct index_source {
    struct journal *journal;
    struct segment segment;       /* only the fields that a scan uses; owns `holes` */
    struct hole_map *index_holes; /* records that the index leaves out */
    struct index_segment facts;   /* completed by index_read_directory() */
    struct jf_dirent *dir;        /* NULL until it is read */
    size_t n_dir;
};
/* Takes a copy of the segment's directory if that is in memory and `with_directory` is set. */
void index_source_init(struct index_source *src, struct segment *s, bool with_directory);
void index_source_free(struct index_source *src);
/* Fills src->dir from the footer, or else from the blocks. Returns false if records may be
 * missing; src->dir then has those that were found. */
bool index_read_directory(struct index_source *src);
/* Removes the records that the index omits from src->dir. A run's range can include such records,
 * so call this before selecting a run. */
void index_omit_punched(struct index_source *src);
/* Builds the index file's bytes from src->dir, which it frees. The caller frees the result. */
uint8_t *index_build(struct index_source *src, size_t *len);
/* Reads and verifies the header and tables, and with `whole` also reads the details. Returns bytes
 * that the caller frees, or NULL if the file is missing, damaged or for other segment contents. */
uint8_t *index_read_file(const struct index_source *src, bool whole, struct index_header *h);
/* Returns 0 or a negative errno. */
int index_write_file(const struct index_source *src, const uint8_t *bytes, size_t len);
/* Reads a run's records from the index file into out[INDEX_RUN_MAX]. Returns their number, or 0. */
size_t index_read_run(const struct index_source *src, uint64_t group, const struct index_ref *ref,
                      struct jf_dirent *out);
/* Deletes a segment's index file, if there is one. */
void index_delete_file(struct journal *j, uint64_t segment);

/* ---- journal_index.c ---- */

int index_open(struct journal *j);
void index_close(struct journal *j);
void index_free(struct journal *j);
/* Starts the next background job, if none is running. */
void index_tick(struct journal *j);
/* Schedules a rebuild of an index file that turned out to be missing or damaged. */
void index_note_damage(struct journal *j, struct segment *s);
/* Starts reading the segment's directory back into s->dir, for carrying or hole punching. */
void index_restore_directory(struct journal *j, struct segment *s);

/* Returns false if the segment has no footer and its directory was dropped from memory. */
static inline bool segment_has_directory(const struct segment *s)
{
    return s->footer_pos != 0 || s->dir != NULL || s->n_dir == 0;
}

/* ---- journal_index_recover.c ---- */

struct recovery;
/* Recovers a segment that ends at `end` from its index file. Returns false if it has no usable
 * one. Otherwise *error is 0 or a positive enum env_exit. */
bool index_recover_file(struct journal *j, struct recovery *r, struct segment *s, uint64_t end,
                        int *error);
/* Adds an undamaged segment to the replay as runs. Takes ownership of `dir`; NULL means s->dir. */
void index_recover_directory(struct recovery *r, struct segment *s, struct jf_dirent *dir);
/* Deletes the index file with this number unless its segment exists. */
void index_delete_orphan(struct journal *j, uint64_t number);
/* Turns the runs that cannot be replayed as a whole into replay entries, and drops those that are
 * truncated. The rest is left sorted by group and jseq. Returns 0 or -EIO. */
int index_prepare_replay(struct journal *j, struct replay *r);
uint64_t replay_run_group(const struct replay *r, size_t i);
/* Passes the remaining runs to their groups. */
void index_finish_replay(struct journal *j, const struct replay *r, struct recovered *rec);

#endif
