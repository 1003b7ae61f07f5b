/* store_move.h: how a client recognizes that a store's new location is still being verified. */
#ifndef SLUICE_STORE_MOVE_H
#define SLUICE_STORE_MOVE_H

/* The start of the text of SLUICE_E_IN_USE for a STORE_CHANGE. The client repeats its request once
 * the verification in STORE_DESCRIBE has ended. */
#define STORE_MOVE_PENDING "the store has not moved yet"

#endif
