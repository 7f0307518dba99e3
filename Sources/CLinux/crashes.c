#define _GNU_SOURCE
#include "include/CLinuxCrashes.h"

#include "backtrace.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

// A report takes well under a millisecond. This limit is for a hung disk, and is long enough for a busy machine.
enum { DEADLINE_MICROSECONDS = 250000 };

static const char *const fatal_signals[NSIG] = {
    [SIGABRT] = "SIGABRT", [SIGBUS] = "SIGBUS", [SIGFPE] = "SIGFPE",   [SIGILL] = "SIGILL",
    [SIGSEGV] = "SIGSEGV", [SIGSYS] = "SIGSYS", [SIGTRAP] = "SIGTRAP",
};

static struct {
    const char *process, *version, *build_id, *log_line, *path;
} settings;

static atomic_int crashed_thread, crash_signal;
static volatile sig_atomic_t is_unwinding;
static sigjmp_buf end_of_unwinding;
static struct backtrace backtrace;

// This is smaller than PIPE_BUF, so that a line is written in one piece.
struct text {
    size_t length;
    char bytes[2048];
};

static void append_character(struct text *text, char character) {
    if (text->length < sizeof text->bytes) text->bytes[text->length++] = character;
}

static void append(struct text *text, const char *string) {
    while (*string) append_character(text, *string++);
}

// The result needs no escaping in any log format, and has none of the report's separators.
static void append_name(struct text *text, const char *name) {
    for (; *name; name++) append_character(text, *name < ' ' || *name > '~' || strchr("\"\\;", *name) ? '_' : *name);
}

static void append_number(struct text *text, const char *prefix, uint64_t value, unsigned radix, int digits) {
    append(text, prefix);
    if (value >= radix || digits > 1) append_number(text, "", value / radix, radix, digits - 1);
    append_character(text, "0123456789abcdef"[value % radix]);
}

static unsigned days_in_month(unsigned year, unsigned month) {
    static const unsigned char days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    bool is_leap_year = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return days[month] + (month == 1 && is_leap_year);
}

// This replaces gmtime_r(3), which takes a lock.
static void append_time(struct text *text, uint64_t milliseconds) {
    uint64_t seconds = milliseconds / 1000;
    unsigned year = 1970, month = 0, day = seconds / 86400;
    while (day >= days_in_month(year, month)) {
        day -= days_in_month(year, month);
        month = (month + 1) % 12;
        if (month == 0) year++;
    }
    append_number(text, "", year, 10, 4);
    append_number(text, "-", month + 1, 10, 2);
    append_number(text, "-", day + 1, 10, 2);
    append_number(text, "T", seconds / 3600 % 24, 10, 2);
    append_number(text, ":", seconds / 60 % 60, 10, 2);
    append_number(text, ":", seconds % 60, 10, 2);
    append_number(text, ".", milliseconds % 1000, 10, 3);
    append(text, "Z");
}

// Registers, memory and the faulting address are left out, because they may hold keys.
static void append_report(struct text *text, const siginfo_t *signal) {
    char thread[16] = "";
    prctl(PR_GET_NAME, thread);
    append(text, "the ");
    append(text, settings.process);
    append(text, " crashed with ");
    append(text, fatal_signals[signal->si_signo]);
    bool was_sent = signal->si_code <= SI_USER && signal->si_pid != getpid();
    if (was_sent) append_number(text, " from pid ", signal->si_pid, 10, 1);
    append(text, " in thread ");
    append_name(text, thread);
    append_number(text, "; pid ", getpid(), 10, 1);
    append(text, ", version ");
    append(text, settings.version);
    append(text, ", build ID ");
    append(text, settings.build_id);
    append(text, ", backtrace");
    for (size_t index = 0; index < backtrace.count; index++) {
        const struct frame *frame = &backtrace.frames[index];
        append(text, " ");
        append_name(text, frame->library);
        append_number(text, *frame->library ? "+0x" : "0x", frame->offset, 16, 1);
    }
}

static bool skip_prefix(const char **string, const char *prefix) {
    if (strncmp(*string, prefix, strlen(prefix)) != 0) return false;
    *string += strlen(prefix);
    return true;
}

static void write_to_log(const siginfo_t *signal, uint64_t milliseconds) {
    struct text line = {0};
    for (const char *rest = settings.log_line; *rest;) {
        if (skip_prefix(&rest, CLINUX_CRASH_TIME_PLACEHOLDER)) {
            append_time(&line, milliseconds);
        } else if (skip_prefix(&rest, CLINUX_CRASH_REPORT_PLACEHOLDER)) {
            append_report(&line, signal);
        } else {
            append_character(&line, *rest++);
        }
    }
    struct pollfd log = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&log, 1, 0) == 1 && log.revents == POLLOUT) write(STDERR_FILENO, line.bytes, line.length);
}

// A full disk or an editor can leave the last line without its newline.
static bool ends_within_line(int file, off_t size) {
    char last;
    return size > 0 && pread(file, &last, 1, size - 1) == 1 && last != '\n';
}

static void write_to_file(const siginfo_t *signal, uint64_t milliseconds) {
    struct text line = {0};
    append_number(&line, "", milliseconds, 10, 1);
    append(&line, " ");
    append_report(&line, signal);
    append(&line, "\n");
    int file = open(settings.path, O_RDWR | O_APPEND | O_CREAT | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (file < 0) return;
    off_t size = lseek(file, 0, SEEK_END);
    if (size + line.length > CLINUX_CRASH_FILE_BYTES) {
        ftruncate(file, 0);
    } else if (ends_within_line(file, size)) {
        write(file, "\n", 1);
    }
    write(file, line.bytes, line.length);
}

static _Noreturn void raise_again(void) {
    // The kernel then neither waits for the other threads nor starts a program that collects core dumps.
    prctl(PR_SET_DUMPABLE, 0);
    signal(crash_signal, SIG_DFL);
    raise(crash_signal);
    // The first process of a container cannot signal itself.
    _exit(128 + crash_signal);
}

static void handle_deadline(int number) {
    (void)number;
    raise_again();
}

// The failover begins when the process's sockets close. If this thread gets stuck in a write, another one ends the
// process, and the sockets close because this one no longer shares them. That also leaves it descriptors to spare.
static void start_deadline(void) {
    signal(SIGALRM, handle_deadline);
    setitimer(ITIMER_REAL, &(struct itimerval){.it_value.tv_usec = DEADLINE_MICROSECONDS}, NULL);
    if (syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, CLOSE_RANGE_UNSHARE) == 0) close(STDIN_FILENO);
}

static _Noreturn void handle_further_crash(void) {
    if (crashed_thread != gettid()) {
        // The thread that crashed first ends the process, and this one may have to enforce its deadline.
        sigset_t none;
        sigemptyset(&none);
        while (true) sigsuspend(&none);
    }
    if (is_unwinding) siglongjmp(end_of_unwinding, 1);
    raise_again();
}

static void handle_crash(int number, siginfo_t *signal, void *registers) {
    (void)registers;
    int nobody = 0;
    if (!atomic_compare_exchange_strong(&crashed_thread, &nobody, gettid())) handle_further_crash();
    crash_signal = number;
    start_deadline();

    if (sigsetjmp(end_of_unwinding, false) == 0) {
        is_unwinding = true;
        clinux_capture_backtrace(&backtrace);
    }
    is_unwinding = false;

    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    uint64_t milliseconds = now.tv_sec * 1000 + now.tv_nsec / 1000000;
    write_to_log(signal, milliseconds);
    write_to_file(signal, milliseconds);
    raise_again();
}

void clinux_report_crashes(const char *process, const char *version, const char *log_line, const char *path) {
    settings.process = strdup(process);
    settings.version = strdup(version);
    settings.log_line = strdup(log_line);
    settings.path = strdup(path);
    settings.build_id = clinux_prepare_backtraces();

    // SA_NODEFER lets the handler survive a fault of the unwinder.
    struct sigaction action = {.sa_sigaction = handle_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
    sigemptyset(&action.sa_mask);
    sigaddset(&action.sa_mask, SIGALRM);
    for (int number = 1; number < NSIG; number++) {
        if (fatal_signals[number]) sigaction(number, &action, NULL);
    }
}
