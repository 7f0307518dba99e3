// A flag that is true if GWNODE_ASSERTIONS is set. It is defined in C because every read of a Swift global that is
// initialized at run time calls an accessor, and the request path reads the flag several times.
#ifndef CLINUX_ASSERTIONS_H
#define CLINUX_ASSERTIONS_H

#include <stdbool.h>

extern bool clinux_assertions_flag;

static inline bool clinux_assertions_enabled(void) { return clinux_assertions_flag; }

#endif
