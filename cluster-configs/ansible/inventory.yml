gwnode:
  # These become the nodes' names. The first machine creates the cluster.
  hosts:
    gw1: { ansible_host: 192.0.2.11 }
    gw2: { ansible_host: 192.0.2.12 }
    gw3: { ansible_host: 192.0.2.13 }
  vars:
    # Only `gwnode init` reads these. Later, change the configuration with `gwnode config apply`.
    gwnode_address: 192.0.2.10
    gwnode_backends: ["192.0.2.21:8080"]
    gwnode_timing: lan
