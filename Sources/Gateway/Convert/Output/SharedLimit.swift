/// A limit that the gateway has once, although the originals may set it in many places.
struct SharedLimit: Hashable {
    enum File { case gateway, node }

    let file: File
    let key: String
    /// The range starts at the gateway's default, and ends at its maximum.
    let range: ClosedRange<Int>

    static let headBytes = SharedLimit(client: "headBytes", 32_768...1_048_576)
    static let requestLineBytes = SharedLimit(client: "requestLineBytes", 8192...32_768)
    static let fields = SharedLimit(client: "fields", 128...1000)
    static let responseHeadBytes = SharedLimit(client: "responseHeadBytes", 32_768...1_048_576)
    static let responseFields = SharedLimit(client: "responseFields", 128...1000)
    static let streamsPerConnection = SharedLimit(client: "streamsPerConnection", 100...4096)
    static let connections = SharedLimit(file: .node, key: "limits.connections", range: 65_536...1_000_000)
    static let backlog = SharedLimit(file: .node, key: "limits.backlog", range: 4096...65_535)
    static let bufferedBytes = SharedLimit(file: .node, key: "buffering.diskBytes", range: (4 << 30)...(1 << 50))

    func setting(_ value: Int) -> Setting { key.hasSuffix("Bytes") ? .size(value) : .number(value) }
}

extension SharedLimit {
    private init(client name: String, _ range: ClosedRange<Int>) {
        self.init(file: .gateway, key: "clients.limits.\(name)", range: range)
    }
}
