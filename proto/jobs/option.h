/* option.h: one setting of a job or a connection: its flag, help, field, limits and default.
 *
 * An array of options ends with an entry whose name is NULL. Their paths start at a `root`
 * message, which is a JobInfo or a Connection. Pure: files and clocks are the caller's. */
#ifndef SLUICE_JOBS_OPTION_H
#define SLUICE_JOBS_OPTION_H

#include "proto/job.h"
#include "proto/jobs/field.h"
#include "proto/util/strbuf.h"

enum job_option_flags {
    JOB_OPTION_REQUIRED = 1 << 0, /* by `create` */
    JOB_OPTION_CREATE_ONLY = 1 << 1,
    JOB_OPTION_UPDATE_ONLY = 1 << 2,
    JOB_OPTION_API_ONLY = 1 << 3, /* has no flag; validated and displayed like the others */
    JOB_OPTION_REPEATED = 1 << 4  /* every occurrence counts, instead of the last one */
};

struct job_option {
    const char *name;    /* the flag without its dashes */
    const char *arg;     /* "DURATION"; NULL if the flag takes no value */
    const char *help;    /* without the range and the default, which are appended */
    const char *field;   /* "delivery.buffer_ms" */
    const char *members; /* if the option sets only a part of a message: "bucket prefix" */
    const struct job_option_type *type;
    unsigned flags;
    /* Range of a number, in the field's unit. The field may also be 0, which means the default.
     * For a string, `max` is its size in bytes, or 0 if the descriptor's own check limits it. */
    uint64_t min, max;
    const char *title, *unit; /* for validation errors: "the buffer", "bytes" */
    uint64_t default_number;
    const char *default_text; /* what applies if the option is not set, in words */
    /* NULL-terminated: the names of an enum's values in their order, or examples of a string. */
    const char *const *words;
    /* What the value names, for completion: "file", "directory", or a noun such as "stream". */
    const char *refers_to;
    unsigned file_kib;      /* if not 0, the value names a file of at most this size to be parsed */
    unsigned feature_level; /* that the cluster needs to store a job with this option set */
    const char *json_key;   /* a top-level key in the JSON output of `describe` and `list` */
};

/* The source of option values: a command line, or a test. */
struct job_option_input {
    void *arg;
    /* Returns the option's next value, "" for a flag without one, or NULL. *cursor starts at 0. */
    const char *(*next_value)(void *arg, const char *name, unsigned *cursor);
    /* These two report their own errors. The caller frees the file's contents. */
    char *(*read_file)(void *arg, const char *path, unsigned kib);
    bool (*parse_time)(void *arg, const char *name, const char *text, uint64_t *ms);
    /* Reports an option that has no effect, or a value that may not mean what was intended. */
    void (*warn)(void *arg, const char *message);
};

/* One occurrence of an option, as its parser receives it. */
struct job_option_value {
    const struct job_option *option;
    const struct job_option_input *input;
    ProtobufCMessage *root;
    struct job_field field; /* its parent exists */
    const char *text;
    bool first; /* false for the later occurrences of a repeated option */
    char *err;  /* ERR_MAX bytes */
};

/* How a kind of value is parsed, validated and displayed. Every member may be NULL. */
struct job_option_type {
    /* Stores the value. Without this function the command reads the option itself. */
    bool (*parse)(const struct job_option_value *v);
    bool (*check)(const struct job_option *o, struct job_field f, char err[ERR_MAX]);
    /* Writes the value as parse() accepts it. Returns false if the option is not set. */
    bool (*format)(const struct job_option *o, const ProtobufCMessage *root, struct strbuf *out);
    /* For numbers: writes a value, a limit or the default. */
    void (*format_number)(uint64_t n, struct strbuf *out);
    /* For lists: writes one item. Returns false if the option is not set in that item. */
    bool (*format_item)(const void *item, struct strbuf *out);
    bool joined;     /* the items of the list are one value, separated by commas */
    bool summarized; /* the display omits secrets or file contents, so it cannot be parsed */
    /* Returns word i, or NULL after the last. Takes the place of the option's `words`. */
    const char *(*get_word)(size_t i);
    /* Writes the accepted forms for the help. Takes the place of the range and the words. */
    void (*write_forms)(struct strbuf *out);
};

/* ---- types (option_types.c) ---- */

extern const struct job_option_type job_type_string;
extern const struct job_option_type job_type_string_or_none; /* "none" clears it */
extern const struct job_option_type job_type_flag;           /* sets a boolean */
extern const struct job_option_type job_type_negated_flag;   /* clears it; not displayed */
extern const struct job_option_type job_type_number;
extern const struct job_option_type job_type_size;      /* "64KiB", "5MiB"; stored in bytes */
extern const struct job_option_type job_type_mebibytes; /* a size that is stored in MiB */
extern const struct job_option_type job_type_duration;  /* "90s", "5m"; stored in milliseconds */
extern const struct job_option_type job_type_choice;    /* one of `words`; stored as an enum */
extern const struct job_option_type job_type_pairs;     /* "KEY=VALUE,..."; a list of Tag */
extern const struct job_option_type job_type_start;     /* a Position */
extern const struct job_option_type job_type_external;  /* read by the command, not displayed */

/* Parts of those types, for types of a descriptor's own. */
bool job_parse_duration(const char *text, uint64_t *ms);
void job_format_duration(uint64_t ms, struct strbuf *out);
/* Parses "oldest", "latest" or one of their synonyms, in any case. Returns false otherwise. */
bool job_parse_position_name(const char *text, Sluice__Position__Kind *kind);
/* Writes "--NAME: FORMS, not 'VALUE'" to v->err. Returns false. */
bool job_option_refuse(const struct job_option_value *v, const char *forms);

/* ---- using options (option.c) ---- */

/* Returns the option of that name, or NULL. */
const struct job_option *job_option_find(const struct job_option *options, const char *name);
/* Returns true if the option is a flag of `create` (if `creating`) or of `update`. */
bool job_option_is_flag(const struct job_option *o, bool creating);
/* Returns the last value of an option, or NULL if it was not given. */
const char *job_option_get_input(const struct job_option_input *input, const char *name);

/* Stores the given options in `root`, in the order of the array. Other settings keep their values.
 * Returns false and fills `err`, which stays empty if `input` has reported the error. */
bool job_options_apply(const struct job_option *options, bool creating,
                       const struct job_option_input *input, ProtobufCMessage *root,
                       char err[ERR_MAX]);
/* Validates each option's field against its limits. */
bool job_options_check(const struct job_option *options, const ProtobufCMessage *root,
                       char err[ERR_MAX]);
/* Returns the highest feature level of the options that are set, or 0. */
unsigned job_options_get_feature_level(const struct job_option *options,
                                       const ProtobufCMessage *root);

/* Writes the value of an option that has at most one. Returns false if it is not set. */
bool job_option_format(const struct job_option *o, const ProtobufCMessage *root,
                       struct strbuf *out);
/* Writes the default. Returns false if the option has none. */
bool job_option_format_default(const struct job_option *o, struct strbuf *out);
/* Calls `visit` for each value of each option, or with the default of an option that is not set. */
typedef void job_option_visitor(void *arg, const struct job_option *o, const char *value,
                                bool is_default);
void job_options_visit(const struct job_option *options, const ProtobufCMessage *root,
                       job_option_visitor *visit, void *arg);

/* Returns word i of those that the option accepts or suggests, or NULL after the last. */
const char *job_option_get_word(const struct job_option *o, size_t i);
/* Writes the words as "a, b or c". */
void job_option_write_words(const struct job_option *o, struct strbuf *out);
/* Writes the help, followed by the accepted values and the default. */
void job_option_write_help(const struct job_option *o, struct strbuf *out);
/* Returns what precedes item i of the list "a, b or c". */
const char *job_list_separator(size_t i, bool last);

#endif
