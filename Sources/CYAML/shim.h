/* LibYAML parses kubeconfig files. */
#ifndef GWNODE_CYAML_SHIM_H
#define GWNODE_CYAML_SHIM_H

#include <yaml.h>

#endif
