/* undo.h: what a command does around a change that destroys records or positions. It asks on a
 * terminal, takes a restore point, and prints the command that undoes the change. */
#ifndef SLUICE_CLI_UNDO_H
#define SLUICE_CLI_UNDO_H

#include "client/cli/cli.h"
#include "client/common/stream_readers.h"
#include "proto/util/err.h"

/* clang-format off */
#define CLI_YES_OPTION {"yes", NULL, "do not ask before deleting records"}
#define CLI_FORCE_OPTION \
    {"force", NULL, "do not ask, and delete records even if a paused or failing backup lacks them"}
/* clang-format on */

enum { CLI_UNDO_URL_SIZE = 1025 };

struct cli_undo {
    /* The caller sets these, and zeroes the rest. */
    const char *stream; /* NULL if only a restore of the whole cluster undoes the change */
    bool deletion;      /* of `stream`, which the backup may keep without a restore point */
    bool required;      /* without a restore point, only an answer on a terminal allows it */
    bool needs_yes;     /* the command does not name its loss, so a script needs --yes */
    /* Instead of `stream` and `deletion`, if only a restore of the whole cluster undoes it. */
    const char *deleted_stream;

    char url[CLI_UNDO_URL_SIZE]; /* "" unless the backup is known to have what the change removes */
    bool has_connection;         /* by which the nodes reach `url` */
    char obstacle[ERR_MAX];      /* why it may not undo the change, or "" */
    uint32_t hours;              /* for which it can */
    bool by_point;               /* only a restore point can */
    uint64_t point_ms;           /* 0: no restore point was taken */
    bool partial;                /* the backup lacks some of what the change removes */
};

/* Returns true in the foreground of a terminal, unless the command has --yes or --force. */
bool cli_may_ask(const struct cli *c);
/* Returns true if the command has --force, which waives the cluster's check of the backup. */
bool cli_is_forced(const struct cli *c);
/* Returns CLI_DONE if the user accepts a loss that was just printed: with --yes or --force, or by
 * an answer on a terminal. Otherwise it prints an error, and returns the exit status. */
int cli_accept_loss(struct cli *c);
/* Asks a question on standard error. Returns true if the answer is "y" or "yes". */
bool cli_confirm(struct cli *c, const char *question);

/* Sends a check's requests, after cli_open(). */
void cli_run_series(struct cli *c, struct request_series *s);
/* Prints what prevents the deletion of an object, unless the command has --force. Returns the exit
 * status. */
int cli_refuse_deletion(const struct cli *c, const struct stream_readers *found, const char *noun,
                        const char *name);

/* Call this before the change. `loss` says what it deletes, or is NULL if there is nothing to ask.
 * It refuses to delete the surviving copy of a stopped shard without --force.
 * Returns CLI_DONE if the command may go on, and otherwise its exit status. */
int cli_undo_prepare(struct cli *c, struct cli_undo *u, const char *loss);
/* Call this after the change. It prints nothing unless there is a restore point. */
void cli_undo_print(const struct cli *c, const struct cli_undo *u);
/* Returns the words that precede the command, which promise no more than the backup has. */
const char *cli_undo_lead_in(const struct cli_undo *u);
/* Prints an argument of a command to standard error, quoted if a shell needs that. */
void cli_print_shell_word(const char *word);
/* Prints the start of a restore of the stream, without a newline. */
void cli_undo_print_restore(const struct cli *c, const struct cli_undo *u);

extern const struct cli_command cli_store_point;

#endif
