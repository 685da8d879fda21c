// A library for LD_PRELOAD that adds 2 ms to each of the broker's blocking reads of its data.

#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread64(int file, void *buffer, size_t bytes, off64_t offset) {
    usleep(2000);
    return syscall(SYS_pread64, file, buffer, bytes, offset);
}
