/* encoding.h: how a text was saved, told by its byte order mark, and turned into UTF-8 while it comes in blocks. */
#ifndef SLUICE_ENCODING_H
#define SLUICE_ENCODING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum encoding_kind { ENCODING_BYTES, ENCODING_UTF8, ENCODING_UTF16_LE, ENCODING_UTF16_BE, ENCODING_UTF32_LE, ENCODING_UTF32_BE };

/* What the first bytes of a text say; *mark is the length of the byte order mark. Without one: ENCODING_BYTES, 0. */
enum encoding_kind encoding_find(const void *text, size_t n, size_t *mark);
/* Could more bytes behind these make it another one? Then they are too few to tell. */
bool encoding_undecided(const void *text, size_t n);
const char *encoding_name(enum encoding_kind kind); /* "UTF-16" */

/* Zeroed but for the kind, which is one of the UTF-16 or UTF-32. */
struct encoding_decoder { enum encoding_kind kind; uint8_t rest[4]; unsigned n_rest; };
#define ENCODING_ROOM(n) ((n) / 2 * 3 + 8) /* that so many bytes may need as UTF-8 */
/* Writes the next n bytes of the text to out (ENCODING_ROOM(n)) as UTF-8. False: they are not of that encoding; what came before them is written. */
bool encoding_decode(struct encoding_decoder *d, const void *text, size_t n, char *out, size_t *out_n);
/* At the end of the text: nothing is missing. */
bool encoding_whole(const struct encoding_decoder *d);

/* A whole text as UTF-8 without its byte order mark, with a zero byte behind it; malloc'ed. NULL: it is not of the encoding that its mark says. */
char *encoding_text(const char *text, size_t n, size_t *out_n);

#endif
