/// The compiled form of a `RouteMirror`: the upstream that gets copies of requests, and the percentage that is copied.
struct CompiledRouteMirror {
    /// The index of the mirror upstream in `RoutingTable.targets`.
    let target: Int32
    let percent: UInt32
}
