/* settings.h: parses the agent's configuration, either in the Kinesis Agent's format (agent.json)
 * or in the short form {"files": {"/var/log/app.log": "STREAM"}}. Parsing has no side effects. */
#ifndef SLUICE_AGENT_SETTINGS_H
#define SLUICE_AGENT_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "client/agent/container_log.h"
#include "client/agent/json_file.h"

enum {
    FLOWS_MAX = 256,           /* equals the maximum number of streams of one publisher */
    PATTERNS_MAX = 1024,       /* maximum number of patterns per flow, after brace expansion */
    RECORD_MAX = 1 << 20,      /* maximum bytes of a record's key and data together */
    DELIVERY_MAX = 1000 << 10, /* maximum bytes of data in a record for a delivery */
    FILE_MAX = 4 << 20         /* maximum size of the configuration file, in bytes */
};

/* The settings of a flow: a set of files whose lines go to one stream. */
struct flow_settings {
    /* filePattern and excludePattern (see path_pattern.h), with braces expanded */
    char **patterns, **excludes;
    size_t n_patterns, n_excludes;
    /* destination stream; for a delivery, the hidden stream of its direct puts */
    char *stream;
    bool from_end; /* initialPosition is END_OF_FILE */
    bool deterministic_keys;
    char *record_start, *footer; /* multiLineStartPattern and fileFooterPattern; NULL if not set */
    char *terminator;            /* truncatedRecordTerminator; NULL: long lines are split */
    bool as_is; /* encoding is BYTES: only dataProcessingOptions may change the data */
    char *charset_name;
    struct charset *charset; /* opened from charset_name; NULL if that is not set */
    enum container_format container;
    /* lineEnds is DROP: omit the \n that the Kinesis Agent sends with each record */
    bool drop_line_ends;
    long header_lines, poll_ms, scan_ms, age_ms, aggregated_bytes, ignored;
    bool age_set;    /* maxBufferAgeMillis is given, so it also applies to multi-line records */
    json_t *options; /* dataProcessingOptions, borrowed from the parsed file; NULL if not set */
    struct convert *convert; /* converter built from `options`; NULL if there are none */
    char *host;              /* this machine's host name, used by the converter */
};

struct agent_settings {
    char *endpoints;          /* node addresses as "host:port,..."; NULL to use SLUICE_ENDPOINTS */
    char *kinesis, *firehose; /* raw values of kinesis.endpoint and firehose.endpoint */
    char *access_key, *secret_key;
    /* paths of the checkpoint and metrics files; NULL if not set */
    char *checkpoint_file, *metrics_file;
    long checkpoint_days, stop_ms;
    bool zstd;
    struct flow_settings *flows;
    size_t n_flows;
    struct json_file file; /* the parsed configuration file */
};

/* A growable list of warnings about a configuration. */
struct settings_warnings {
    char **v;
    size_t n;
};

/* Parses a configuration of n bytes. `name` is its file name, for messages. Unknown and unsupported
 * settings are reported in `warnings`. Returns 0, or -1 with "FILE:LINE: message" in *err, which
 * the caller frees. The caller must call settings_free() in both cases. */
int settings_read(struct agent_settings *s, const char *name, const char *bytes, size_t n,
                  struct settings_warnings *warnings, char **err);
void settings_free(struct agent_settings *s);
void settings_warn(struct settings_warnings *warnings, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void settings_warnings_free(struct settings_warnings *warnings);

#endif
