import VirtualIPConnections

/// A tunnel whose sockets the engine is still releasing. Its client slot stays in use until both have come back.
struct DetachingTunnel {
    let backendSlot: ConnectionSlot
    /// The tunnel, still without the bytes that the engine holds.
    var tunnel: MigratedTunnel
    var client: DetachedSocket?
    var backend: DetachedSocket?
}
