/* Keeps the namespaces of a pod open, and reaps orphaned processes. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static void leave(int signal) { (void)signal; _exit(0); }
static void reap(int signal) { (void)signal; while (waitpid(-1, NULL, WNOHANG) > 0); }

int main(int count, char **arguments) {
    /* kubeadm tries out a cluster with a pod that runs `pause -v`. */
    if (count > 1 && strcmp(arguments[1], "-v") == 0) return 0;
    signal(SIGINT, leave);
    signal(SIGTERM, leave);
    signal(SIGCHLD, reap);
    for (;;) pause();
}
