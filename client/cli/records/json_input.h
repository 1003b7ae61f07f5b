/* json_input.h: recognizes JSON in the input of `put`, which is otherwise taken line by line. */
#ifndef SLUICE_CLI_JSON_INPUT_H
#define SLUICE_CLI_JSON_INPUT_H

#include <stdbool.h>
#include <stddef.h>

/* Starts zeroed, which stands for other text. */
struct json_input {
    bool is_declared; /* set by the caller if the input is known to be JSON lines */
    bool is_lines;    /* each line so far was blank, an object or an array */
};

#define JSON_INPUT_REFUSAL \
    "the input is a JSON document of several lines. Use --whole to write it as one record, or " \
    "pipe it through \"jq -c '.[]'\" to write an array's elements. --raw writes each line"

/* Returns true if the file's extension is that of JSON lines. */
bool json_input_is_named(const char *file);
/* Examines the first block of the input. Returns false if it starts with a JSON document of several
 * lines. */
bool json_input_begin(struct json_input *in, const char *block, size_t n);
/* Takes the next line. Returns true if it is a blank line between JSON lines. */
bool json_input_skips(struct json_input *in, const char *line, size_t n);

#endif
