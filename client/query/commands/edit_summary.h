/* edit_summary.h: the engine's reply to WIRE_EDIT. */
#ifndef SLUICE_QUERY_EDIT_SUMMARY_H
#define SLUICE_QUERY_EDIT_SUMMARY_H

#include "client/query/engine/engine_edit.h"
#include "proto/util/cursor.h"

/* Appends a struct wire_edit, and a line for each statement that has state. */
void edit_summary_write(const struct engine_edit *x, const struct engine *next,
                        struct out_buffer *out);

#endif
