#include "client/worker/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "proto/util/calendar.h"
#include "proto/util/strbuf.h"

void worker_log(const char *level, const char *subject, const char *format, ...)
{
    char at[CALENDAR_TEXT_MAX];
    struct strbuf line = {0};
    struct timespec now;
    va_list args;
    va_start(args, format);
    strbuf_vprintf(&line, format, args);
    va_end(args);
    char *text = strbuf_detach(&line);
    char *private = strchr(text, WORKER_LOG_PRIVATE[0]);
    if (private != NULL) {
        *private = '\0';
    }
    for (char *p = text; *p != '\0'; p++) {
        /* replace control characters, so that the message stays on one line */
        *p = (unsigned char)*p < ' ' ? ' ' : *p;
    }
    clock_gettime(CLOCK_REALTIME, &now);
    calendar_format_iso_ms(at, (uint64_t)(now.tv_sec * 1000 + now.tv_nsec / 1000000));
    fprintf(stderr, "%s %s %s: %s%s\n", at, level, subject, text,
            private != NULL ? "(details are in the job's log)" : "");
    free(text);
}
