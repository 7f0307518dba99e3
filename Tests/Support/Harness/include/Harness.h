// Sets environment variables in the test executable before any test runs. Processes that tests start inherit them.
#ifndef HARNESS_H
#define HARNESS_H

/// Returns the path of the gwnode under test: GWNODE_BINARY if set, otherwise the binary next to the test executable.
const char *_Nonnull harness_binary(void);

#endif
