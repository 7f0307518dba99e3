package enum IOEngineKind: String, CaseIterable, Sendable {
    /// Uses io_uring if the kernel supports it (6.1 or later) and permits it, which containers often do not. Otherwise
    /// uses epoll.
    case auto
    case ioUring = "io_uring"
    case epoll

    /// The environment variable that overrides `auto`, so that one binary can be tested with either engine.
    package static let environmentVariable = "GWNODE_ENGINE"
}
