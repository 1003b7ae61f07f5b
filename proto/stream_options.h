/* stream_options.h: the table of a stream's settings.
 *
 * The command line, its help, the controller's validation, the permissions, the audit log, restores
 * and the console derive from it. Settings that have requests or commands of their own, such as the
 * replica count and the key, are not in it.
 *
 * To add a setting:
 * 1. Add a row with `config`. Its value is then stored among the stream's topic settings, which
 *    need no new field or format, and which backups include.
 * 2. Name its level in feature_levels.h, since older nodes would ignore it.
 * 3. Read it with map_stream_config(), and describe it in the manual. */
#ifndef SLUICE_STREAM_OPTIONS_H
#define SLUICE_STREAM_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "sluice.pb-c.h"

enum stream_option_type {
    STREAM_OPTION_NUMBER,
    STREAM_OPTION_SIZE,     /* in bytes */
    STREAM_OPTION_DURATION, /* in milliseconds */
    STREAM_OPTION_CHOICE,   /* choices[i] is the number i + 1 */
    STREAM_OPTION_SWITCH,
    STREAM_OPTION_RETENTION /* has several fields, and a parser of its own */
};

enum { STREAM_OPTIONS_MAX = 24, STREAM_OPTION_CHOICES_MAX = 3, STREAM_OPTION_TEXT_MAX = 24 };

struct stream_option {
    /* The command line. Without a flag, only the APIs have the setting. */
    const char *flag, *argument, *help;
    const char *initial; /* its default, or ""; NULL: only `stream update` has the flag */
    const char *choices[STREAM_OPTION_CHOICES_MAX];
    uint64_t min, max; /* the controller enforces only `max` */

    /* A setting has either `field` or `config`. */
    const char *field;  /* its path in StreamUpdate (jobs/field.h) */
    const char *given;  /* the boolean that says whether `field` is set; NULL: 0 means unchanged */
    const char *config; /* its key in TopicSettings.configs, where it is a decimal number */

    const char *permission; /* for a change; a `config` also needs sluice:UpdateTopicSettings */
    /* With a label, the audit log has the value. With a unit too, `stream describe` shows it, and
     * StreamInfo must have a `field` as well. With a title, the console shows and edits it. */
    const char *label, *unit, *title;

    enum stream_option_type type;
    unsigned level;       /* the feature level that the cluster needs */
    bool on_demand_only;  /* at creation */
    bool after_creation;  /* StreamCreate cannot carry it, so an update follows */
    bool removes_records; /* setting or removing this `config` needs sluice:TrimStream */
};

/* Returns row i, or NULL after the last one. */
const struct stream_option *stream_option_at(size_t i);
/* Returns the row for a key of TopicSettings.configs, or NULL. */
const struct stream_option *stream_option_find_config(const char *key);

/* Returns true if the update sets the option, and stores the value. A `config` that is not a number
 * has the value UINT64_MAX. */
bool stream_option_get(const struct stream_option *o, const Sluice__StreamUpdate *m,
                       uint64_t *value);
/* Sets the option's `field`. The update must have `topic` if the path leads through it. */
void stream_option_set(const struct stream_option *o, Sluice__StreamUpdate *m, uint64_t value);
/* Returns a stream's value for an option with a `unit` or a `config`; 0 if it has none. */
uint64_t stream_option_of(const struct stream_option *o, const Sluice__StreamInfo *s);
/* Returns the name of a choice, or else the number, which it writes to `text`. */
const char *stream_option_format(const struct stream_option *o, uint64_t value,
                                 char text[STREAM_OPTION_TEXT_MAX]);

/* Raises *level to what the update's options need. Returns false if a value is out of range. */
bool stream_options_check(const Sluice__StreamUpdate *m, unsigned *level, char err[ERR_MAX]);
/* Returns an option of the stream that a cluster at this level would ignore, or NULL. */
const struct stream_option *stream_options_find_newer(const Sluice__StreamInfo *s, unsigned level);

#endif
