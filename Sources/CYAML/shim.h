/* LibYAML parses kubeconfig files and OpenAPI documents. */
#ifndef GWNODE_CYAML_SHIM_H
#define GWNODE_CYAML_SHIM_H

#include <yaml.h>

#endif
