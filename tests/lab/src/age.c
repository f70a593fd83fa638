// Moves the clocks of some programs on an ageing lab's hosts. Each program there loads this library; see age.rs.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

// The file "jumps" beside this library. The lab writes a jump first, and then the byte `count`.
struct jumps {
    volatile uint8_t count;
    // The real time of the jump, and the sum of all spans up to it.
    struct { int64_t at_ns, total_s; } all[255];
};

// Null in a program that keeps the real time.
static const struct jumps *jumps;
static int moves_boot_time;

// The sum that this thread's last reading of the wall clock has included. Its deadlines rest on that reading.
static __thread int64_t last_total __attribute__((tls_model("initial-exec"))) = -1;

__attribute__((constructor)) static void begin(int argc, char **argv) {
    // Conclave's shell scripts compare the output of stat and date with the server's times.
    static const char *aged[] = {"conclave", "masterha_*", "mysqld", "mariadbd", "systemd-tmpfiles", "stat", "date"};
    size_t at = 0, count = sizeof aged / sizeof *aged;
    while (at < count && fnmatch(aged[at], program_invocation_short_name, 0)) at++;
    if (at == count) return;
    // A guard would find its lease expired, which a year of renewals never causes.
    moves_boot_time = at < 2 && !(argc > 1 && !strcmp(argv[1], "guard"));
    Dl_info self;
    char path[4096];
    dladdr(&jumps, &self);
    snprintf(path, sizeof path, "%.*s/jumps", (int)(strrchr(self.dli_fname, '/') - self.dli_fname), self.dli_fname);
    int file = open(path, O_RDONLY | O_CLOEXEC);
    jumps = mmap(NULL, sizeof *jumps, PROT_READ, MAP_SHARED, file, 0);
    if (jumps == MAP_FAILED) {
        perror(path);
        _exit(127);
    }
    close(file);
}

static int64_t total(void) {
    int count = jumps ? __atomic_load_n(&jumps->count, __ATOMIC_ACQUIRE) : 0;
    return count ? jumps->all[count - 1].total_s : 0;
}

// The C library's own function. Without a version, an older dlsym returns an obsolete pthread_cond_timedwait.
#define REAL(name) ({ \
    static void *found; \
    if (!found && !strcmp(#name, "pthread_cond_timedwait")) found = dlvsym(RTLD_NEXT, #name, "GLIBC_2.3.2"); \
    if (!found) found = dlsym(RTLD_NEXT, #name); \
    (__typeof__(&name))found; })

int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = REAL(clock_gettime)(clock, now);
    if (failed) return failed;
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += last_total = total();
    if (clock == CLOCK_BOOTTIME && moves_boot_time) now->tv_sec += total();
    return 0;
}

int gettimeofday(struct timeval *now, void *zone) {
    int failed = REAL(gettimeofday)(now, zone);
    if (!failed) now->tv_sec += last_total = total();
    return failed;
}

time_t time(time_t *out) {
    time_t now = REAL(time)(NULL) + (last_total = total());
    return out ? *out = now : now;
}

// The kernel waits by the real clock. A smaller number than 10^9 is a time of the monotonic clock.
static struct timespec real_deadline(const struct timespec *deadline) {
    struct timespec real = *deadline;
    if (real.tv_sec > 1000000000) real.tv_sec -= last_total < 0 ? total() : last_total;
    return real;
}

#define WAIT(name, parameters, ...) int name parameters { \
    struct timespec real = real_deadline(deadline); \
    return REAL(name)(__VA_ARGS__, &real); }

WAIT(pthread_cond_timedwait, (pthread_cond_t *it, pthread_mutex_t *lock, const struct timespec *deadline), it, lock)
WAIT(pthread_cond_clockwait, (pthread_cond_t *it, pthread_mutex_t *lock, clockid_t clock, const struct timespec *deadline), it, lock, clock)
WAIT(pthread_mutex_timedlock, (pthread_mutex_t *it, const struct timespec *deadline), it)
WAIT(sem_timedwait, (sem_t *it, const struct timespec *deadline), it)

// A file's time gets the spans before it. A time in the future was set by a program with an aged clock.
static int64_t file_time(int64_t seconds, int64_t nanoseconds) {
    int count = jumps ? __atomic_load_n(&jumps->count, __ATOMIC_ACQUIRE) : 0;
    if (!count || seconds > REAL(time)(NULL) + 1) return seconds;
    while (count && jumps->all[count - 1].at_ns / 1e9 > seconds + nanoseconds / 1e9) count--;
    return count ? seconds + jumps->all[count - 1].total_s : seconds;
}

#define AGE(time) (time).tv_sec = file_time((time).tv_sec, (time).tv_nsec)

#define STAT(name, parameters, ...) int name parameters { \
    int failed = REAL(name)(__VA_ARGS__); \
    if (!failed) AGE(out->st_atim), AGE(out->st_mtim), AGE(out->st_ctim); \
    return failed; }

STAT(stat, (const char *path, struct stat *out), path, out)
STAT(stat64, (const char *path, struct stat64 *out), path, out)

// Programs that were built with a C library before 2.33 call these.
int __xstat(int version __attribute__((unused)), const char *path, struct stat *out) { return stat(path, out); }
int __xstat64(int version __attribute__((unused)), const char *path, struct stat64 *out) { return stat64(path, out); }

int statx(int folder, const char *path, int flags, unsigned mask, struct statx *out) {
    int failed = REAL(statx)(folder, path, flags, mask, out);
    if (!failed) AGE(out->stx_atime), AGE(out->stx_mtime), AGE(out->stx_ctime), AGE(out->stx_btime);
    return failed;
}
