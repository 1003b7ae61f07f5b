/* sandbox.h: what the process gives up before it listens, so that who takes it over by a fault in the code finds little to do with it.
 *
 *   files     Landlock: it changes only the data folder and the vault file's folder, reads only what the settings name and what libraries need, and starts no program.
 *   calls     seccomp: only the system calls of sandbox_calls.c. Others fail as in a kernel that lacks them: no other programs, no foreign processes or signals to them, no
 *             sockets but TCP, UDP and those that identify a local peer, no memory that can be written and then run.
 *   rights    no_new_privs: nothing that it could start would get more of them.
 *
 * All of it holds for each thread that is started later, and can't be taken back.
 *
 * A certificate or a secret is usually renewed by putting another file in its place. So what may be read is the folder of each file that a setting names, and the folder it
 * really lies in if that is a link: they had better hold nothing else. A vault that is a PKCS#11 token (setting vault) brings code of others, which opens files, devices and local
 * sockets of its own: then no files are withheld, but still no program can be started.
 *
 * For the object store, the process may also change store-directory, and read the directories of
 * the credential files that its AWS_ environment variables name.
 *
 * Builds with a sanitizer (SLUICE_SANITIZED) have no sandbox: what they add to the program traces it, and starts others. */
#ifndef SLUICE_SANDBOX_H
#define SLUICE_SANDBOX_H

#include <stdbool.h>

#include "server/settings.h"

struct env;

/* Call this before the first event loop is opened, if sandbox_enter() will follow. libuv 1.45 and
 * later create an io_uring for each loop if they can, and abort when the sandbox then refuses its
 * calls. The sandbox cannot allow them, because a ring's operations bypass seccomp. */
void sandbox_prepare(void);

/* Makes the data folder if it is missing, and enters. Before any thread is started and before any file of the node is open; the settings are checked.
 * 0: `text` is "", or says what this kernel can't do; the rest holds. Else nothing is changed: the data folder can't be made, `text` says why; a code of env_mkdir(). */
int sandbox_enter(struct env *env, const struct settings *s, char text[256]);

/* The part of the system calls (sandbox_calls.c). `token`: with those that a PKCS#11 module may need. false: the kernel has no seccomp.
 * `links` permits hard links, with which a directory store names its objects. */
bool sandbox_calls(bool token, bool links);

/* Makes io_uring_setup() fail from now on. Does nothing if the kernel has no seccomp. */
void sandbox_refuse_io_uring(void);

#endif
