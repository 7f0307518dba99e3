#define _GNU_SOURCE
#include "backtrace.h"

#include <link.h>
#include <stdio.h>
#include <string.h>
#include <unwind.h>

enum { MAX_SEGMENTS = 64, MAX_BUILD_ID_BYTES = 32 };

static struct code_segment {
    const char *library;
    uintptr_t load_address, start, end;
} segments[MAX_SEGMENTS];
static size_t segment_count;
static char build_id[2 * MAX_BUILD_ID_BYTES + 1] = "unknown";

static size_t padded(size_t size) { return (size + 3) & ~(size_t)3; }

static void find_build_id(uintptr_t position, uintptr_t end) {
    while (position + sizeof(ElfW(Nhdr)) <= end) {
        const ElfW(Nhdr) *note = (const void *)position;
        const unsigned char *value = (const unsigned char *)(note + 1) + padded(note->n_namesz);
        if (note->n_type == NT_GNU_BUILD_ID && note->n_descsz <= MAX_BUILD_ID_BYTES) {
            for (size_t index = 0; index < note->n_descsz; index++) sprintf(build_id + 2 * index, "%02x", value[index]);
        }
        position = (uintptr_t)value + padded(note->n_descsz);
    }
}

static int record_object(struct dl_phdr_info *object, size_t size, void *context) {
    (void)size, (void)context;
    const char *library = basename(object->dlpi_name);
    for (size_t index = 0; index < object->dlpi_phnum; index++) {
        const ElfW(Phdr) *header = &object->dlpi_phdr[index];
        uintptr_t start = object->dlpi_addr + header->p_vaddr;
        uintptr_t end = start + header->p_memsz;
        if (header->p_type == PT_NOTE && *library == '\0') find_build_id(start, end);
        if (header->p_type == PT_LOAD && (header->p_flags & PF_X) && segment_count < MAX_SEGMENTS) {
            segments[segment_count++] = (struct code_segment){library, object->dlpi_addr, start, end};
        }
    }
    return 0;
}

// An address outside all code is withheld, because on a corrupt stack it could be part of a key.
static struct frame frame_at(uintptr_t address) {
    for (size_t index = 0; index < segment_count; index++) {
        const struct code_segment *segment = &segments[index];
        if (segment->start <= address && address < segment->end) {
            return (struct frame){segment->library, address - segment->load_address};
        }
    }
    return (struct frame){"unknown", 0};
}

static _Unwind_Reason_Code record_frame(struct _Unwind_Context *context, void *argument) {
    struct backtrace *trace = argument;
    int was_interrupted = 0;
    uintptr_t address = _Unwind_GetIPInfo(context, &was_interrupted);
    // The frames before the interrupted one belong to the signal handler.
    if (!was_interrupted && (trace->count == 0 || address == 0)) return _URC_NO_REASON;
    // A return address may already belong to the line after the call.
    trace->frames[trace->count++] = frame_at(was_interrupted ? address : address - 1);
    return trace->count < BACKTRACE_FRAMES ? _URC_NO_REASON : _URC_END_OF_STACK;
}

void clinux_capture_backtrace(struct backtrace *trace) { _Unwind_Backtrace(record_frame, trace); }

const char *clinux_prepare_backtraces(void) {
    dl_iterate_phdr(record_object, NULL);
    // The unwinder initializes itself on its first use.
    clinux_capture_backtrace(&(struct backtrace){0});
    return build_id;
}
