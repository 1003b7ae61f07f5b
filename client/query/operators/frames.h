/* frames.h: properties of OPERATOR_FRAMES. */
#ifndef SLUICE_QUERY_FRAMES_H
#define SLUICE_QUERY_FRAMES_H

#include "client/query/operators/operator_spec.h"

struct operator_state;

/* Returns true if a later row never changes the result of an earlier one. */
bool frames_are_append_only(const struct operator_spec *spec);
/* Returns how many times a row has entered or left a frame, which measures the operator's work. */
uint64_t frames_count_steps(const struct operator_state *s);

#endif
