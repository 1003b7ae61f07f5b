/* function_code.h: uploads and downloads a function's code, which is stored in its hidden stream
 * (proto/function.h). Used by the CLI and by workers.
 *
 * `function` is a function's name, "function:NAME" or "layer:NAME". */
#ifndef SLUICE_COMMON_FUNCTION_CODE_H
#define SLUICE_COMMON_FUNCTION_CODE_H

#include "client/sluice.h"
#include "proto/function.h"

/* Uploads an archive in parts, and fills *code for a JobChange.CODE request; *code points to
 * `hash`. The hidden stream must exist (JobInfo.ready). Returns 0, or an error code with details in
 * sluice_message(s). */
int function_code_put(struct sluice *s, const char *function, const void *archive, size_t size,
                      uint8_t hash[FUNCTION_HASH], Sluice__FunctionCode *code);
/* Downloads the archive that `code` describes into *archive (malloc'ed, code->size bytes). Returns
 * 0 or an error code; SLUICE_E_NOT_FOUND if parts are missing from the stream. */
int function_code_get(struct sluice *s, const char *function, const Sluice__FunctionCode *code,
                      uint8_t **archive);

#endif
