/* See put_source.h. */
#include "server/lane/put_source.h"

#include "proto/base.h"

enum {
    RARE_FACTOR = 20, /* after a gap of so many waits, one more costs the client little */
    WINDOW_MS = 250,
    OVERLAPS_MIN = 4,
    WAITED_MAX = 120, /* windows after which the reference is measured again */
    PAUSE_FIRST = 16,
    PAUSE_MAX = 240
};

static void end_waiting_window(struct put_source *s)
{
    s->total += s->bytes;
    s->waited++;
    bool is_slower = s->total < s->reference * s->waited / 4 * 3;
    if (is_slower) {
        s->pause = s->pause_left =
            (uint8_t)min_u64(max_u64(4ull * s->pause, PAUSE_FIRST), PAUSE_MAX);
    } else if (s->waited >= PAUSE_FIRST) {
        s->pause = 0;
    }
    if (is_slower || s->overlaps < OVERLAPS_MIN || s->waited == WAITED_MAX) {
        s->reference = 0;
    }
}

static void end_window(struct put_source *s, uint64_t elapsed_ms)
{
    s->bytes = s->bytes * WINDOW_MS / elapsed_ms;
    if (s->reference != 0) {
        end_waiting_window(s);
    } else if (s->pause_left > 0) {
        s->pause_left--;
    } else if (s->overlaps >= OVERLAPS_MIN) {
        s->reference = s->bytes;
        s->total = s->waited = 0;
    }
    s->bytes = s->overlaps = 0;
}

bool put_source_note(struct put_source *s, uint64_t now_ms, uint64_t bytes, bool overlaps,
                     unsigned wait_ms)
{
    if (now_ms - s->window_ms >= WINDOW_MS) {
        end_window(s, now_ms - s->window_ms);
        s->window_ms = now_ms;
    }
    bool is_rare = s->put_ms != 0 && now_ms - s->put_ms >= (uint64_t)RARE_FACTOR * wait_ms;
    s->put_ms = now_ms;
    s->bytes += bytes;
    s->overlaps += overlaps;
    return is_rare || s->reference != 0;
}
