/* audit_line.h: the lines of a node's audit log and the note of its end. server/audit writes them, client/common/audit_folder.c checks them. Pure.
 *
 *   {"number":17, ... ,"hash":"64 digits"}
 *   {"number":18, ... ,"hash":"64 digits","signature":"128 digits"}
 *
 * hash: SHA-256 over the tail of the line before and this line up to its own tail; the tail is all from ,"hash" on, so whatever of a line is changed, the next one no longer fits.
 * signature: Ed25519 over the text "line NUMBER HASH". What is written at once ends with a signed line.
 *
 * The file `end` tells the last line, so that the log cannot be cut off behind a signed one. Two places in it are written in turn; the newest that is signed (over "end NUMBER TAIL") counts. */
#ifndef SLUICE_AUDIT_LINE_H
#define SLUICE_AUDIT_LINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/crypt.h"

enum {
    AUDIT_LINE_MAX = 8192,     /* bytes of a line with its newline */
    AUDIT_TAIL_MAX = 218,
    AUDIT_FILE_MAX = 16 << 20, /* a file that reached it is followed by another one; what was written at once is not divided */
    AUDIT_FILE_NAME = 32,
    AUDIT_END_PLACE = 512, AUDIT_END_BYTES = 2 * AUDIT_END_PLACE
};

struct audit_tail { char text[AUDIT_TAIL_MAX + 1]; size_t n; }; /* n = 0: of no line, before the first one */

struct audit_line {
    uint64_t number;           /* from 1 */
    const char *text;
    size_t n, body;            /* without the newline; body: up to the tail */
    const char *signature;     /* digits; NULL: none */
};
/* False: no line of the log. text is kept. */
bool audit_line_parse(struct audit_line *l, const char *text, size_t n);
bool audit_line_follows(const struct audit_line *l, const struct audit_tail *before);
bool audit_line_signed(const struct audit_line *l, const uint8_t public_key[CRYPT_PUBLIC]);
void audit_line_tail(const struct audit_line *l, struct audit_tail *out);
/* A tail as its digits alone, for the first line of a file, which names the tail before it: so it can be checked when the file before is gone. Returns how many; 0: of no line. */
enum { AUDIT_TAIL_DIGITS = 2 * (CRYPT_HASH + CRYPT_SIGNATURE) };
size_t audit_tail_write(const struct audit_tail *tail, char out[AUDIT_TAIL_DIGITS + 1]);
bool audit_tail_read(struct audit_tail *tail, const char *digits, size_t n);
/* Makes the tail of the line that begins with `body`. tail: that of the line before, replaced. by: NULL: not signed. */
void audit_line_close(struct audit_tail *tail, uint64_t number, const char *body, size_t n, const struct crypt_pair *by);

struct audit_end { uint64_t number; struct audit_tail tail; };
void audit_end_write(char place[AUDIT_END_PLACE], const struct audit_end *e, const struct crypt_pair *by);
/* The newest one; *which (may be NULL): its place. False: there is none that this key signed. */
bool audit_end_read(struct audit_end *e, const char both[AUDIT_END_BYTES], const uint8_t public_key[CRYPT_PUBLIC], unsigned *which);

/* A file is named after its first line. */
void audit_file_name(char out[AUDIT_FILE_NAME], uint64_t first);
uint64_t audit_file_first(const char *name); /* 0: no such file */

/* Keys are kept as text: 64 digits, a newline may follow. */
void audit_key_write(char out[2 * CRYPT_KEY + 2], const uint8_t key[CRYPT_KEY]);
bool audit_key_read(uint8_t key[CRYPT_KEY], const char *text, size_t n);

#endif
