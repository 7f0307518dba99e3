"""The groups of folders that several suites cover."""

MODULES = [
    "Sources/CCompression",
    "Sources/CCrypt",
    "Sources/CLinux",
    "Sources/COpenSSL",
    "Sources/CYAML",
    "Sources/Gateway/Admin",
    "Sources/Gateway/Configuration",
    "Sources/Gateway/Control",
    "Sources/Gateway/Convert",
    "Sources/Gateway/HTTP",
    "Sources/Gateway/Model",
    "Sources/Gateway/Node",
    "Sources/Gateway/Proxy",
    "Sources/Gateway/State",
    "Sources/Gateway/YAML",
    "Sources/Posix",
    "Sources/Raft",
    "Sources/TLS",
    "Sources/VirtualIP",
    "Sources/gwnode",
]
SIMULATED = [
    "Sources/Gateway/Control/Health",
    "Sources/Gateway/HTTP/Exchange",
    "Sources/Raft",
    "Sources/VirtualIP",
    "Tests/Simulation",
]
FUZZED = [
    "Sources/Gateway/Configuration",
    "Sources/Gateway/Convert",
    "Sources/Gateway/HTTP",
    "Sources/Gateway/Control/DNS",
    "Sources/Gateway/Control/Health",
    "Sources/Gateway/Model",
    "Sources/Gateway/State/Coding",
    "Sources/Gateway/YAML",
    "Sources/Raft",
    "Sources/TLS/Records",
    "Sources/VirtualIP/Guard",
    "Sources/VirtualIP/Migration",
    "Tests/Corpus/fuzz",
    "Tests/Fuzz",
]
FAILOVER = ["Sources/VirtualIP", "Sources/Gateway/Node/Addresses", "Sources/Posix/TCPRepair"]
WHOLE_CLUSTER = ["Sources/Gateway/Node", "Sources/Raft", "Sources/VirtualIP"]
ACME = ["Sources/Gateway/Control/ACME", "Sources/Gateway/Node/Certificates"]
DNS = ["Sources/Gateway/Control/DNS", "Sources/Gateway/State/DNS"]
FASTCGI = ["Sources/Gateway/HTTP/FastCGI", "Sources/Gateway/Proxy/FastCGI"]
NOTIFICATIONS = [
    "Sources/Gateway/Admin/Notifications",
    "Sources/Gateway/Admin/Problems",
    "Sources/Gateway/Node/Notifications",
]
READINESS = [
    "Sources/Gateway/Admin/Problems",
    "Sources/Gateway/Admin/Reports",
    "Sources/Gateway/Admin/Status",
    "Sources/Gateway/Node/Probes",
    "Sources/VirtualIP/Checks",
    "Sources/VirtualIP/Fitness",
]
TLS = ["Sources/TLS", "Sources/COpenSSL", "Sources/Gateway/Proxy/TLS"]
UPGRADES = [
    "Sources/Gateway/Node/Upgrade",
    "Sources/VirtualIP/Guard",
    "Sources/gwnode/Commands/Upgrade",
]
