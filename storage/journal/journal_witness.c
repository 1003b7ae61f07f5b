/* The witness file (rule F43): a small file next to the segments that records how far the journal
 * was durable.
 *
 * Only the next flush confirms the previous one, so in the segments a torn tail after a crash looks
 * like a durable tail that was lost. The witness distinguishes them. It is written some time after
 * a flush, never delays one, and records only what was already true.
 *
 * Acknowledged data was lost if the witness's position is past the end that recovery accepts, or if
 * its segment is missing and no later one exists. The loss is recorded before anything is appended.
 * Any older record may then have lost successors, so at every start the groups are reported as
 * lost, until all have rejoined (journal_forget_loss()) or an operator accepts the loss
 * (accept_loss).
 *
 * Two copies are written alternately, so that a torn write leaves one intact. A journal that has no
 * witness, or that an older version has since written to, opens without this check. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/crc32c.h"
#include "storage/journal/journal_impl.h"

#define WITNESS_MAGIC 0x53454e5457434c53ull /* "SLCWTNES" */
/* A loss advances the journal's position by this much, so that peers never mistake this disk for an
 * older copy of itself (F27). All its replicas rejoin anyway. */
#define LOSS_JUMP ((uint64_t)1 << 40)

enum { WITNESS_VERSION = 1, WITNESS_BYTES = 512, WITNESS_COPY_STRIDE = 4096, WITNESS_MS = 100 };

static void encode_witness(const struct journal *j, const struct witness *w,
                           uint8_t buf[WITNESS_BYTES])
{
    memset(buf, 0, WITNESS_BYTES);
    put_u64(buf, WITNESS_MAGIC);
    put_u32(buf + 8, WITNESS_VERSION);
    put_u32(buf + 16, j->o.node_id);
    put_u32(buf + 20, j->o.lane);
    put_u64(buf + 24, w->number);
    put_u64(buf + 32, w->incarnation);
    put_u64(buf + 40, w->position);
    put_u64(buf + 48, w->segment);
    put_u64(buf + 56, w->lost.from);
    put_u64(buf + 64, w->lost.to);
    put_u64(buf + 72, w->lost.below);
    put_u64(buf + 80, w->lost.segment);
    put_u64(buf + 88, w->given_up);
    put_u64(buf + 96, w->held);
    put_u64(buf + 104, w->given_up_from);
    put_u32(buf + 12, crc32c(crc32c(0, buf, 12), buf + 16, WITNESS_BYTES - 16));
}

static bool decode_witness(const struct journal *j, const uint8_t buf[WITNESS_BYTES],
                           struct witness *w)
{
    if (get_u64(buf) != WITNESS_MAGIC || get_u32(buf + 8) != WITNESS_VERSION ||
        get_u32(buf + 12) != crc32c(crc32c(0, buf, 12), buf + 16, WITNESS_BYTES - 16) ||
        get_u32(buf + 16) != j->o.node_id || get_u32(buf + 20) != j->o.lane) {
        return false;
    }
    *w = (struct witness){.number = get_u64(buf + 24),
                          .incarnation = get_u64(buf + 32),
                          .position = get_u64(buf + 40),
                          .segment = get_u64(buf + 48),
                          .lost = {.from = get_u64(buf + 56),
                                   .to = get_u64(buf + 64),
                                   .below = get_u64(buf + 72),
                                   .segment = get_u64(buf + 80)},
                          .given_up = get_u64(buf + 88),
                          .held = get_u64(buf + 96),
                          .given_up_from = get_u64(buf + 104)};
    return true;
}

int witness_open(struct journal *j)
{
    char path[JOURNAL_PATH_MAX];
    snprintf(path, sizeof path, "%s/witness", j->dir);
    unsigned flags = ENV_OPEN_READ | (j->o.read_only ? 0 : ENV_OPEN_WRITE | ENV_OPEN_CREATE);
    int e = env_file_open(j->env, path, flags, &j->witness_file);
    if (e != 0) {
        return e == -ENOSPC || j->o.read_only ? 0 : e; /* on a full disk, run without a witness */
    }
    uint8_t buf[WITNESS_BYTES];
    for (unsigned i = 0; i < 6; i++) {
        /* read each copy three times, in case of a transient bit flip */
        struct witness w;
        ssize_t n =
            env_file_pread(j->env, j->witness_file, buf, sizeof buf, i % 2 * WITNESS_COPY_STRIDE);
        e = n < 0 ? (int)n : e;
        if (n == (ssize_t)sizeof buf && decode_witness(j, buf, &w) &&
            w.number > j->witness.number) {
            j->witness = w;
        }
    }
    /* fail on a read error: the unreadable copy might show that records are missing */
    return j->witness.number != 0 ? 0 : e;
}

static uint64_t next_copy(struct journal *j)
{
    return ++j->witness.number % 2 * WITNESS_COPY_STRIDE;
}

static int write_now(struct journal *j)
{
    if (j->witness_file == NULL) {
        return -ENOSPC;
    }
    uint8_t buf[WITNESS_BYTES];
    uint64_t at = next_copy(j);
    encode_witness(j, &j->witness, buf);
    int e = env_file_pwrite(j->env, j->witness_file, buf, sizeof buf, at);
    return e == 0 ? env_file_sync(j->env, j->witness_file) : e;
}

/* ---- recovery ---- */

static bool witness_is_current(const struct journal *j, uint64_t newest_incarnation)
{
    return newest_incarnation <= j->witness.incarnation && !rule_off(j, JOURNAL_RULE_F43);
}

uint64_t witness_position(const struct journal *j, uint64_t newest_incarnation)
{
    return witness_is_current(j, newest_incarnation) ? j->witness.position : 0;
}

bool witness_expects(const struct journal *j, uint64_t segment)
{
    return segment != 0 && (segment == j->witness.segment || segment == j->witness.lost.segment);
}

uint64_t witness_given_up_from(const struct journal *j)
{
    const struct journal_loss *lost = &j->witness.lost;
    return lost->to != 0 && lost->to == j->o.accept_loss ? lost->from : j->witness.given_up_from;
}

/* Returns true if the newest segment is missing entirely. Its first records may have been
 * acknowledged before the witness recorded them, so peers may know of more than it does. */
static bool newest_segment_missing(const struct journal *j)
{
    return j->n_segments == 0 || j->segments[j->n_segments - 1]->number < j->witness.segment;
}

int witness_judge(struct journal *j, uint64_t newest_incarnation, struct recovered *rec)
{
    struct journal_loss *lost = &j->witness.lost;
    uint64_t durable = witness_position(j, newest_incarnation);
    if (witness_is_current(j, newest_incarnation) && j->witness.segment != 0 &&
        newest_segment_missing(j)) {
        durable = max_u64(durable, j->end + JF_ALIGN); /* assume that at least one block was lost */
    }
    bool found = j->end < durable;
    if (found) {
        *lost = (struct journal_loss){
            .from = lost->to != 0 ? lost->from : j->end,
            .to = durable,
            .below = j->next_jseq,
            .segment = segment_find(j, j->witness.segment) == NULL ? j->witness.segment : 0};
    }
    if (j->end < lost->to) {
        /* also if an earlier start recorded the loss but stopped before creating its segment */
        j->end = lost->to + LOSS_JUMP;
    }
    rec->missing_from = lost->from;
    rec->missing_to = lost->to;
    if (lost->to != 0 && lost->to == j->o.accept_loss) {
        j->witness.given_up = lost->below;
        j->witness.given_up_from = lost->from;
        rec->given_up = true;
    }
    if (j->witness.held != 0) { /* a held journal is only opened if its loss is accepted */
        rec->missing_from = rec->missing_to = j->witness.held;
        rec->given_up = true;
    }
    return found && !j->o.read_only ? write_now(j) : 0;
}

static void record_durable_position(struct journal *j)
{
    j->witness.incarnation = j->o.incarnation;
    j->witness.position = j->durable;
    j->witness.segment = j->durable_segment;
}

int witness_begin(struct journal *j)
{
    if (j->witness.lost.to != 0 && !j->active->header_durable) {
        /* the disk is full and no segment starts at the position after the loss, so the next start
         * would see a second loss */
        return 0;
    }
    record_durable_position(j);
    if (j->active->header_durable) {
        /* from now on this segment's absence counts as a loss, even if it is empty */
        j->witness.segment = j->active->number;
    }
    int e = write_now(j);
    return e == -ENOSPC ? 0 : e;
}

int journal_give_up(struct journal *j)
{
    j->witness.lost = (struct journal_loss){0};
    j->witness.held = 0;
    return write_now(j);
}

int journal_hold(struct journal *j)
{
    j->witness.held = j->end;
    return write_now(j);
}

/* ---- while the journal runs ---- */

static void on_witness_written(struct env_io *io)
{
    struct journal *j = container_of(io, struct journal, witness_io);
    j->witness_busy = false;
    if (io->status != 0 && !is_no_space(io->status) && !j->closed) {
        /* the disk is failing, so earlier syncs are in doubt (F3) */
        journal_disk_error(j, "a write to the witness file", io->status);
    } else if (!j->closed && !j->dead && io->status == 0 &&
               (j->witness.position < j->acknowledged || j->witness_again)) {
        witness_later(j);
    } /* lack of space is harmless: the old witness is still true, and the next flush retries */
    journal_unref(j);
}

static void on_witness_timer(struct env_timer *t)
{
    struct journal *j = container_of(t, struct journal, witness_timer);
    j->witness_armed = false;
    if (j->closed || j->dead || j->witness_busy) {
        return;
    }
    record_durable_position(j);
    j->witness_again = false;
    uint64_t at = next_copy(j);
    encode_witness(j, &j->witness, j->witness_bytes);
    j->witness_iov = (struct iovec){.iov_base = j->witness_bytes, .iov_len = WITNESS_BYTES};
    j->witness_io = (struct env_io){.file = j->witness_file,
                                    .op = ENV_IO_WRITE_SYNC,
                                    .iov = &j->witness_iov,
                                    .n_iov = 1,
                                    .pos = at};
    j->witness_busy = true;
    j->refs++;
    env_io_submit(j->env, ENV_QUEUE_BULK, &j->witness_io, on_witness_written);
}

int witness_init(struct journal *j)
{
    j->witness_bytes = xmalloc(WITNESS_BYTES);
    return env_timer_init(j->env, &j->witness_timer, on_witness_timer);
}

void witness_close(struct journal *j)
{
    env_timer_close(&j->witness_timer);
}

void witness_free(struct journal *j)
{
    if (j->witness_file != NULL) {
        env_file_close(j->env, j->witness_file);
    }
    free(j->witness_bytes);
}

void witness_later(struct journal *j)
{
    if (!j->witness_armed && !j->witness_busy && !j->blocking && j->witness_file != NULL) {
        j->witness_armed = true;
        env_timer_start_ms(&j->witness_timer, WITNESS_MS);
    }
}

void journal_forget_loss(struct journal *j)
{
    if (j->witness.lost.to != 0) {
        j->witness.lost = (struct journal_loss){0};
        j->witness_again = true;
        witness_later(j);
    }
}
