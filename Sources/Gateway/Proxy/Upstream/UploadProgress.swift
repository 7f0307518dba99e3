/// The delivery state of a request body after its backend has responded.
enum UploadProgress {
    /// The backend lacks a part that it can still get.
    case pending
    case delivered
    /// The backend does not want the rest.
    case refused
    /// The connection or stream has failed.
    case lost

    /// Whether the backend would miss a part of the body if the exchange ended now.
    var isIncomplete: Bool { self == .pending || self == .lost }
}
