/* A connection from a client on a lane to that lane's native front, without a socket.
 *
 * Both ends see an ordinary env_conn. A write is copied into the other end's buffer at the end of
 * the turn, and stays queued while that end does not read, so the native front's limits apply. */
#ifndef SLUICE_FRONT_PIPE_H
#define SLUICE_FRONT_PIPE_H

struct env_conn;
struct lane;

/* Makes the next env_connect() of `conn` connect it to the lane, whatever its address. That call
 * returns -ECONNREFUSED if the lane does not accept clients. */
void front_pipe_attach(struct env_conn *conn, struct lane *l);

#endif
