/* peer.h: identifies the user at the other end of a local TCP connection. */
#ifndef SLUICE_FUNCTION_PEER_H
#define SLUICE_FUNCTION_PEER_H

#include <netinet/in.h>
#include <stdbool.h>
#include <sys/types.h>

/* Returns true if `user` owns the connection from the address `from` to `port` on 127.0.0.1. */
bool peer_has_uid(const struct sockaddr_in *from, uint16_t port, uid_t user);

#endif
