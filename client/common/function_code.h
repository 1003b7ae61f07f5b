/* function_code.h: code of functions into their hidden streams, and out of them (proto/function.h). For the
 * command line and for workers. */
#ifndef SLUICE_FUNCTION_CODE_H
#define SLUICE_FUNCTION_CODE_H

#include "client/sluice.h"
#include "proto/function.h"

/* Puts all parts of an archive, and says in *code what the function is to be told (JobChange.CODE); its hash
 * is *hash. The stream must be there (JobInfo.ready). 0, or a code: sluice_message(s) says more. */
int function_code_put(struct sluice *s, const char *function, const void *archive, size_t size,
                      uint8_t hash[FUNCTION_HASH], Sluice__FunctionCode *code);
/* Reads the archive that `code` names: malloc'ed, code->size bytes. 0, or a code; NOT_FOUND: the stream does
 * not have all of it. */
int function_code_get(struct sluice *s, const char *function, const Sluice__FunctionCode *code,
                      uint8_t **archive);

#endif
