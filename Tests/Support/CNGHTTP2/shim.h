/* libnghttp2 provides HTTP/2 framing and HPACK. It does no I/O. */
#ifndef GWNODE_CNGHTTP2_SHIM_H
#define GWNODE_CNGHTTP2_SHIM_H

#include <nghttp2/nghttp2.h>

#endif
