/* processing.h: the settings of a delivery's built-in processing steps. Pure. */
#ifndef SLUICE_JOBS_PROCESSING_H
#define SLUICE_JOBS_PROCESSING_H

#include "proto/job.h"

enum { SPLIT_SETTING_MAX = 128 }; /* bytes of DeliveryProcessing.split */

/* How a record is split into several. */
struct split_rule {
    enum { SPLIT_NONE, SPLIT_JSON, SPLIT_LINES, SPLIT_DELIMITED } kind;
    uint8_t delimiter[SPLIT_SETTING_MAX]; /* for SPLIT_LINES and SPLIT_DELIMITED */
    size_t delimiter_len;
};

/* Parses DeliveryProcessing.split. Returns false and fills `err` if it is invalid. */
bool processing_parse_split(const char *text, struct split_rule *out, char err[ERR_MAX]);
/* Validates the processing of a delivery whose destination is valid. */
bool processing_check(const Sluice__Delivery *d, char err[ERR_MAX]);

#endif
