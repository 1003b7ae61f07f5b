/* wire.h: engine.h as a protocol between a worker and `sluice-query engine` in a sandbox.
 *
 * The program loads DuckDB's library, enters the sandbox (lockdown.h), and then reads requests. If
 * either step fails, the reply to the first request reports it. `sluice-query engine unprotected`
 * runs without the sandbox, for development.
 *
 * The worker writes a request to the program's standard input and reads the reply from its standard
 * output. Both are of the same build, so numbers are in the machine's byte order.
 * Each message is a struct wire_head, followed by `len` bytes. a to d, n and flags are its fields.
 *
 * The high bits of the flags select one of the program's threads, and its replies repeat them. A
 * thread has one request at a time, and so has a task. Their messages do not overlap, but those of
 * different threads alternate. Only WIRE_TASK to WIRE_CLOSE and WIRE_RELEASE_THREAD may be in
 * flight together, and only before any WIRE_EDIT.
 *
 * WIRE_OPEN     a: partitions, b: memory_max, c: record_max, d: start_ms. The body is the Query.
 *               The reply has the plan's id in a, its steps in b, and in c a bit for each table
 *               that it reads. Its body has the lines "stream NAME" or
 *               "delivery NAME" for each target, in order, and then "changelog NAME" for each
 *               source stream that must be read from its oldest record. A last line "event-time"
 *               means that a statement takes its time from a column. For the Kinesis dialect,
 *               "pump LINE NAME" follows the targets for each pump.
 *               "updates NAME" stands for a delivery that gets an updating result.
 *               "steps" and "ticks" stand for engine_has_steps() and engine_needs_ticks().
 *               "warning TEXT" is for the status, and "caution TEXT" for the log.
 * WIRE_TASK     The body is a struct wire_task, followed by the stream's name.
 * WIRE_RESTORE  The body is a piece of state.
 * WIRE_RUN      a: tip_ms, b: number of cuts, c: closed_ms, d: give_up_offset, n: number of
 *               records, flags: enum wire_run_flag.
 *               The body has the cuts (uint64_t), and then each struct wire_record
 *               with key, data and packed extras (proto/record_extras.h). With
 *               WIRE_RUN_DECODED, a packed struct decoded_record for each follows them. With
 *               WIRE_RUN_COMMITS, the body ends with the commit_ms of each (uint64_t).
 *               The reply has n times a struct wire_output with key and data, and a: rows, b: late,
 *               c: failed, d: engine_state_bytes(). An output's target is one of engine.h, or
 *               WIRE_LOG for a line of the log.
 * WIRE_SAVE     The reply has n pieces, each a uint32_t length and the data.
 * WIRE_CLOSE    Closes the task.
 * WIRE_RELEASE_THREAD  Frees the database that a further thread has opened for WIRE_RUN.
 * WIRE_LIST_LOCAL   The reply is the struct statement_set of engine_divide_list_local().
 * WIRE_MAKE_HOLDER  See engine_divide_make_holder().
 * WIRE_SAVE_CHILD   The task is the parent, a: the holder's task, b: the previous number of
 *               partitions, c: the new partition. The reply is like that of WIRE_SAVE.
 * WIRE_EDIT     Turns the engine into one that converts the state of a previous version
 *               (engine_edit.h). a to d and the flags are those of WIRE_OPEN for that version. The
 *               body is the struct statement_set of its finished statements, then its Query. The
 *               reply is a struct wire_edit, followed by lines for the log.
 * WIRE_EDIT_SNAPSHOT  Request and reply are like those of WIRE_EDIT, for the version of a snapshot:
 *               see engine_edit_set_snapshot(). An empty body means that there is none.
 * WIRE_EDIT_BEGIN  The body has a uint64_t for each of Query.inputs: see engine_edit_begin().
 *                  The reply has a: engine_edit_get_first_ms(), b: the retried inputs,
 *                  and failures as the outputs of WIRE_RUN.
 * WIRE_EDIT_END    The reply has b: late, c: failed, and failures as the outputs of WIRE_RUN.
 * WIRE_EDIT_INCOMPLETE  a and the body are passed to engine_edit_list_incomplete(). The reply
 *               has the names in double quotes, separated by ", ", and in a, a bit for each input
 *               that was read for more than new aggregates and columns.
 * WIRE_EDIT_RESULTS  The reply is like that of WIRE_SAVE. Each piece is a BLOCK_RESULTS.
 *
 * A reply has the request's kind, or WIRE_FAILED with the reason as its body. The worker assigns
 * the task numbers.
 *
 * If a WIRE_SAVE or a request with outputs has the flag WIRE_STREAMED, its reply may be several
 * messages, each with its own n. All but the last have the flag WIRE_MORE, and a to d are only set
 * in the last. That may be a WIRE_FAILED, which makes the earlier ones invalid. */
#ifndef SLUICE_QUERY_WIRE_H
#define SLUICE_QUERY_WIRE_H

#include <stdint.h>

#include "client/query/plan/statement_set.h"
#include "proto/batch.h"

enum wire_kind {
    WIRE_OPEN = 1,
    WIRE_TASK,
    WIRE_RESTORE,
    WIRE_RUN,
    WIRE_SAVE,
    WIRE_CLOSE,
    WIRE_FAILED,
    WIRE_EDIT,
    WIRE_EDIT_BEGIN,
    WIRE_EDIT_END,
    WIRE_EDIT_RESULTS,
    WIRE_EDIT_SNAPSHOT,
    WIRE_EDIT_INCOMPLETE,
    WIRE_RELEASE_THREAD,
    WIRE_LIST_LOCAL,
    WIRE_MAKE_HOLDER,
    WIRE_SAVE_CHILD
};
/* See struct engine_input. */
enum wire_run_flag { WIRE_RUN_ENDED = 1, WIRE_RUN_WANTS_STATUS = 2, WIRE_RUN_GIVES_UP = 8 };
enum { WIRE_RUN_HELD = 32, WIRE_RUN_WANTED = 64, WIRE_RUN_COMMITS = 128, WIRE_RUN_DECODED = 256 };
enum { WIRE_RUN_CHECKS_SHIFT = 16, WIRE_RUN_CHECKS_MASK = 7 }; /* engine_input.type_checks */
enum { WIRE_RUN_SPARES = 16 };        /* the body starts with a struct statement_set */
enum { WIRE_EDIT_RESTARTS = 2 };      /* see struct plan_edit_options */
enum { WIRE_EDIT_REPLACES_KEPT = 8 }; /* selects EDIT_RESTORE_UPDATING */
enum { WIRE_OPEN_KAFKA_KEYS = 1, WIRE_OPEN_GROWS = 16 }; /* see struct engine_options */
enum { WIRE_THREAD_SHIFT = 24, WIRE_THREADS_MAX = 8 };
enum { WIRE_STREAMED = 4, WIRE_MORE = 1 }; /* flags of a request, and of a reply */
enum { WIRE_LOG = -3, WIRE_BODY_MAX = 1 << 30 };

struct wire_head {
    uint32_t kind, task, flags, n;
    uint64_t a, b, c, d;
    uint64_t len;
    /* In the last message of a reply: the process's private resident memory, or 0 if that is
     * unknown, and its CPU time, which wraps around. */
    uint32_t memory_kib, cpu_ms;
};
struct wire_task {
    uint8_t stream_id[16];
    struct hash128 first, last;
    uint64_t created_s;
    uint32_t shard, partition; /* partition: 0, 1 or one of the next two constants */
};
enum { WIRE_PREVIOUS_PARTITION = 2 }; /* of the version that WIRE_EDIT has named */
enum { WIRE_SNAPSHOT_PARTITION = 3 }; /* of the version that WIRE_EDIT_SNAPSHOT has named */
/* Summarizes a struct plan_edit. */
struct wire_edit {
    struct statement_set finishing;
    struct statement_set spared; /* the kept statements, and all that precede them */
    uint64_t replayed, from_oldest, skips_ahead; /* a bit for each of Query.inputs */
    uint64_t tables;                             /* and for each table that the rebuild reads */
    uint32_t previous_plan, flags;               /* flags: enum wire_edit_flag */
    uint64_t needs_versions;                     /* a bit for each of Query.inputs */
    uint64_t snapshot_plan;
};
enum wire_edit_flag {
    WIRE_EDIT_KEEPS = 1,     /* some state is kept */
    WIRE_EDIT_KEEPS_ALL = 2, /* all state is, and no target is corrected */
    WIRE_EDIT_REBUILDS = 4,
    WIRE_EDIT_IS_LOCAL = 8,
    WIRE_EDIT_CONTINUES_JOINS = 16,
    WIRE_EDIT_ONLY_DELETES = 32,
    WIRE_EDIT_ENDS_LOOKUP = 64, /* a statement that ends early reads a changelog */
    WIRE_EDIT_DISCARDS = 128,   /* the previous state is worth a snapshot */
    WIRE_EDIT_RESTORES = 256,   /* the rebuild starts from the snapshot */
    WIRE_EDIT_LISTS_ALL = 512
};
struct wire_record {
    uint64_t offset, time_ms;
    uint32_t sub, key_len, data_len, extras_len;
};
struct wire_output {
    uint64_t record;
    int32_t target;
    uint32_t partition, key_len, data_len;
};

#endif
