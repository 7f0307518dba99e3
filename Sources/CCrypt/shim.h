/* libcrypt provides the deliberately slow hash functions for passwords. */
#ifndef GWNODE_CCRYPT_SHIM_H
#define GWNODE_CCRYPT_SHIM_H

#include <crypt.h>

#endif
