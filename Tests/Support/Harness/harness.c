#include "include/Harness.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

static char binary[PATH_MAX];

// Priority 101 runs this constructor before the one that reads GWNODE_ASSERTIONS.
__attribute__((constructor(101))) static void set_up(void) {
    setenv("GWNODE_ASSERTIONS", "1", 1);
    setenv("GWNODE_ACME_LOOPBACK_ONLY", "1", 1);

    const char *configured = getenv("GWNODE_BINARY");
    char executable[PATH_MAX];
    if (configured) {
        snprintf(binary, sizeof binary, "%s", configured);
    } else if (realpath("/proc/self/exe", executable)) {
        snprintf(binary, sizeof binary, "%s/gwnode", dirname(executable));
    }
}

const char *harness_binary(void) { return binary; }
