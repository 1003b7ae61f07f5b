/* audit_folder.h: a node's audit log, read and checked from outside (lines and the note of the end: proto/audit_line.h). The folder may be a copy; the node may run meanwhile. Blocks. */
#ifndef SLUICE_AUDIT_FOLDER_H
#define SLUICE_AUDIT_FOLDER_H

#include "proto/audit_line.h"
#include "storage/env.h"

struct audit_folder_options {
    struct env *env;
    const char *folder;
    const uint8_t *key; /* the public one, from elsewhere; NULL: the folder's own, which whoever writes a new log would replace, too */
    /* What is wrong, and where. line: counted from 1 in the file; 0: the file as a whole. */
    void (*finding)(void *arg, const char *file, uint64_t line, const char *what);
    /* Each line in order, without its newline. May be NULL. */
    void (*line)(void *arg, const char *text, size_t n);
    void *arg;
};
struct audit_folder_sum { uint64_t lines, findings; char from[32], until[32]; }; /* times, as in the lines; "": none */

/* 0, whatever was found; or -errno with the reason: it cannot be read, or is none. */
int audit_folder_read(const struct audit_folder_options *o, struct audit_folder_sum *sum, char err[256]);

#endif
