/* local_user.h: identifies the user at the other end of a TCP connection within this machine.
 *
 * A lookup returns a user ID or a negative errno. -ENOENT means that no local process has that end
 * open, and -ENOSYS that the system supports no such lookups. All functions are thread-safe. */
#ifndef SLUICE_OS_LOCAL_USER_H
#define SLUICE_OS_LOCAL_USER_H

#include <stdbool.h>
#include <stdint.h>

/* The user IDs of sandboxed processes, above those of systemd's containers: one range for functions
 * and the next for SQL, so that a firewall can distinguish them. Each process has its own user. */
enum { SANDBOX_USER_FIRST = 1900000000, SANDBOX_USERS = 4096 };

struct sockaddr;

/* Looks up the user who has connected from `peer` to `own`, which have the same family. */
int64_t local_user_find(const struct sockaddr *peer, const struct sockaddr *own);
/* Looks up the user at the other end of a connected socket. */
int64_t local_user_of_socket(int fd);

static inline bool local_user_is_sandboxed(int64_t user)
{
    return user >= SANDBOX_USER_FIRST && user < SANDBOX_USER_FIRST + 2 * SANDBOX_USERS;
}
/* Returns true if the result of a lookup is this process's user, root, or a process that root has
 * sandboxed if this process is root. Also returns true if the system cannot distinguish users. */
bool local_user_is_owner(int64_t user);
/* Returns true if the socket was accepted at a loopback address from anyone but the owner. */
bool local_user_is_foreign(int fd);

#endif
