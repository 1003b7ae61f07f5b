/* Decides whether a connection's puts may wait for a shared flush. See README.md, "Puts that may
 * wait". Pure. */
#ifndef SLUICE_PUT_SOURCE_H
#define SLUICE_PUT_SOURCE_H

#include <stdbool.h>
#include <stdint.h>

/* One for each connection. Initially zero. */
struct put_source {
    uint64_t put_ms, window_ms; /* when the last put came, and when the current window began */
    uint64_t bytes;             /* of that window */
    uint64_t reference;         /* bytes of the last window without waiting; 0 unless puts wait */
    uint64_t total;             /* bytes of the `waited` windows since then */
    uint32_t overlaps;          /* puts of the current window that met an earlier one in flight */
    uint8_t waited;
    uint8_t pause, pause_left; /* windows without waiting, after it has lowered the rate */
};

/* Counts a request with puts. `overlaps` means that an earlier one has no reply yet. Returns true
 * if its puts may wait, which would take up to `wait_ms`. */
bool put_source_note(struct put_source *s, uint64_t now_ms, uint64_t bytes, bool overlaps,
                     unsigned wait_ms);

#endif
