/* rest.h: lines that were read and are not acknowledged yet, so that exactly those that are missing in the end can be put again. */
#ifndef SLUICE_REST_H
#define SLUICE_REST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct rest;
struct rest *rest_open(void);
void rest_close(struct rest *r); /* NULL: nothing */
/* The next line; they are numbered from 1. */
void rest_add(struct rest *r, const char *line, size_t n);
void rest_acknowledged(struct rest *r, uint64_t line);
/* What it holds now, acknowledged lines between others included. */
size_t rest_bytes(const struct rest *r);
/* Writes those not acknowledged, in their order, each with a newline. Their number; -1: errno tells. */
int64_t rest_write(const struct rest *r, int fd);

#endif
