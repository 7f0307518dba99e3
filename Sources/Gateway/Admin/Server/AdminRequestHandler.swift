/// Handles the requests of an `AdminServer`.
package protocol AdminRequestHandler: Sendable {
    var requiresToken: Bool { get }

    /// Decides from the head alone whether a request is admitted, so that the body of a rejected one need not be read.
    func checkAdmission(_ head: AdminRequest) -> AdminRequestReader.Admission
    /// Calls `respond` exactly once, either synchronously or later on another thread.
    func handle(_ request: AdminRequest, respond: @escaping @Sendable (AdminResponse) -> Void)
    /// The server calls this once after handling all requests that have arrived.
    func flush()
    /// Returns the data for event streams, or nil if the handler never starts one.
    func liveSnapshot() -> EventStreamClusterSnapshot?
}
