/* layer.h: layers, the versioned archives that functions share. A layer is stored as a job of kind
 * LAYER, with its archives in the hidden stream ">layer:NAME". Pure. */
#ifndef SLUICE_JOBS_LAYER_H
#define SLUICE_JOBS_LAYER_H

#include "proto/jobs/option.h"

enum { FUNCTION_LAYERS_MAX = 5 };

/* Returns a version, including a deleted one that is still stored, or NULL. `job` may be NULL. */
Sluice__LayerVersion *layer_find_version(const Sluice__JobInfo *job, uint64_t number);
/* Applies a validated PUBLISH or DELETE_VERSION to an unpacked job. Returns 0, or an error code and
 * fills `err`. */
int layer_apply_change(Sluice__JobInfo *job, const Sluice__JobChange *change, uint64_t now_ms,
                       char err[ERR_MAX]);

/* Return true if the settings, or any version of the function, use that version of the layer. The
 * number 0 matches all versions. */
bool layer_is_in_settings(const Sluice__Function *f, const char *layer, uint64_t number);
bool layer_is_used_by(const Sluice__JobInfo *function, const char *layer, uint64_t number);

/* The option type of a function's layers: "NAME:VERSION,..." or "none". */
extern const struct job_option_type job_type_layers;

#endif
