/* A preloaded library that delays, holds and records a program's syncs. slow_disk.rs compiles and controls it. */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* Opens the file that a variable names. Returns -1 if there is none. */
static int open_named(const char *variable, int flags)
{
    const char *path = getenv(variable);
    return path ? open(path, flags | O_CLOEXEC) : -1;
}

/* Stores the path of an open file, without a terminator, and returns its length. */
static ssize_t path_of(int file, char path[static PATH_MAX])
{
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, PATH_MAX);
    if (length < 0)
        abort();
    return length;
}

/* Appends the path of the synced file to the record, if the test has created one. */
static void record(int synced)
{
    int file = open_named("SYNC_RECORD_FILE", O_WRONLY | O_APPEND);
    if (file < 0)
        return;
    char line[PATH_MAX + 1];
    ssize_t length = path_of(synced, line);
    line[length++] = '\n';
    /* A single write keeps the lines of several threads apart. A lost line would falsify the count. */
    if (write(file, line, length) != length)
        abort();
    close(file);
}

/* The milliseconds are read for each sync, so that a test can change them while the program runs. */
static void delay(void)
{
    int file = open_named("SYNC_DELAY_FILE", O_RDONLY);
    if (file < 0)
        return;
    char text[24] = {0};
    long ms = read(file, text, sizeof text - 1) > 0 ? atol(text) : 0;
    close(file);
    struct timespec rest = {ms / 1000, ms % 1000 * 1000000};
    while (ms > 0 && nanosleep(&rest, &rest) < 0 && errno == EINTR)
        ;
}

/* While the test's file exists, the syncs of all paths that contain its text wait. */
static void hold(int synced)
{
    int file = open_named("SYNC_HOLD_FILE", O_RDONLY);
    if (file < 0)
        return;
    char text[NAME_MAX + 1] = {0}, path[PATH_MAX + 1] = {0};
    path_of(synced, path);
    int is_held = read(file, text, NAME_MAX) > 0 && strstr(path, text);
    close(file);
    while (is_held && access(getenv("SYNC_HOLD_FILE"), F_OK) == 0)
        usleep(5000);
}

static int slow_sync(long call, int file)
{
    record(file);
    delay();
    hold(file);
    return syscall(call, file);
}

int fsync(int file)
{
    return slow_sync(SYS_fsync, file);
}

int fdatasync(int file)
{
    return slow_sync(SYS_fdatasync, file);
}
