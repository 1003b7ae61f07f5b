/* aws_time.h: the times that stand in requests and errors, without the C library's calendar, which keeps state. Seconds since 1970, UTC. */
#ifndef SLUICE_AWS_TIME_H
#define SLUICE_AWS_TIME_H

#include "proto/util/calendar.h"
#include "server/aws/aws_value.h"

/* "20150830T123600Z", or as a Date header has it, "Sun, 30 Aug 2015 12:36:00 GMT". False: neither. */
bool aws_time_parse(struct aws_text text, int64_t *seconds);
/* "2015-08-30T12:36:00Z", perhaps with a fraction of the second, and +02:00 in place of Z. In ms. */
bool aws_time_parse_iso(struct aws_text text, int64_t *ms);
/* "2015-08-30T12:36:00.500Z", without a fraction that is 0. */
void aws_time_iso(char out[CALENDAR_TEXT_MAX], int64_t ms);

#endif
