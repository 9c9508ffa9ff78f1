/* A preloaded library that tells a program that it may run on 64 CPUs. */

#define _GNU_SOURCE
#include <sched.h>
#include <string.h>

#define IMITATED_CPUS 64

int sched_getaffinity(pid_t process, size_t bytes, cpu_set_t *mask)
{
    (void)process;
    memset(mask, 0, bytes);
    memset(mask, 0xff, bytes < IMITATED_CPUS / 8 ? bytes : IMITATED_CPUS / 8);
    return 0;
}
