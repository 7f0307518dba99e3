// A handler for fatal signals. It is written in C because Swift cannot promise that code neither allocates nor locks.
#ifndef CLINUX_CRASHES_H
#define CLINUX_CRASHES_H

#define CLINUX_CRASH_TIME_PLACEHOLDER "@time@"
#define CLINUX_CRASH_REPORT_PLACEHOLDER "@report@"
// A report that would take the file beyond this size replaces its contents.
#define CLINUX_CRASH_FILE_BYTES 65536

// On a fatal signal, writes `log_line` to standard error with its placeholders filled in, appends the report to the
// file at `path` unless that is empty, and raises the signal again. Call this once, before other threads can crash.
void clinux_report_crashes(const char *process, const char *version, const char *log_line, const char *path);

#endif
