/* For LD_PRELOAD: each sync takes as much longer as a round trip to a cloud disk. */
#include <sys/syscall.h>
#include <unistd.h>

enum { DELAY_US = 2000 };

int fsync(int fd) {
    usleep(DELAY_US);
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    usleep(DELAY_US);
    return (int)syscall(SYS_fdatasync, fd);
}
