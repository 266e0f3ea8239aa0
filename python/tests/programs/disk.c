/* A preloaded library that stands in for the disk. A sync copies its file to the folder $DISK, which therefore holds
 * what would survive a power failure. Each sync adds a byte to `syncs` there, and takes $DISK_DELAY_MS.
 *
 * With $DISK_HANGS, a sync never returns. If `fails` exists, the next sync fails. As on Linux, later syncs then succeed
 * without the lost data, here until a checkpoint has written it to the database. */

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

static void copy(const char *source, int disk, const char *name) {
    char bytes[1 << 16];
    int from = open(source, O_RDONLY | O_CLOEXEC);
    int to = openat(disk, "draft", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    for (ssize_t count; (count = read(from, bytes, sizeof bytes)) > 0;)
        if (write(to, bytes, count) != count) abort();
    close(from);
    close(to);

    if (getenv("DISK_DELAY_MS")) usleep(1000 * atoi(getenv("DISK_DELAY_MS")));
    renameat(disk, "draft", disk, name);
}

int fsync(int fd) {
    char link[64], path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0) abort();
    if (!strstr(path, "/agentcoord.db") && !strstr(path, "/journals/")) return 0;
    const char *name = strrchr(path, '/') + 1;

    if (getenv("DISK_HANGS")) {
        dprintf(STDOUT_FILENO, "syncing\n");
        for (;;) pause();
    }

    int disk = open(getenv("DISK"), O_RDONLY | O_CLOEXEC);
    while (flock(disk, LOCK_EX)) {}
    int syncs = openat(disk, "syncs", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (write(syncs, ".", 1) != 1) abort();
    close(syncs);

    if (!strcmp(name, "agentcoord.db")) unlinkat(disk, "failed", 0);
    int fails = !renameat(disk, "fails", disk, "failed");
    if (faccessat(disk, "failed", F_OK, 0)) copy(link, disk, name);

    close(disk);
    errno = EIO;
    return fails ? -1 : 0;
}

int fdatasync(int fd) { return fsync(fd); }
