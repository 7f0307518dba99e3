import Posix

/// The proxies in front of the original, and the lines whose effect depends on whether there are any.
struct TrustedProxies {
    /// The lines that pass on what an earlier proxy has said about the client.
    var linesThatKeepTheChain: [Directive] = []
    /// The lines that leave only the client's address in X-Forwarded-For.
    var linesThatReplaceTheChain: [Directive] = []
    var linesThatStateTheHost: [Directive] = []
    var linesThatStateTheScheme: [Directive] = []
    private var networks: [IPNetwork] = []
    private var header: String?

    private static let advice: String =
        "a CDN or another proxy is in front, list it in `clients.trustedProxies`; otherwise backends get its address "
        + "and scheme instead of the client's, and none of its X-Forwarded headers"

    mutating func add(_ more: [IPNetwork], header: String, from source: Directive) {
        if let known = self.header, known.lowercased() != header.lowercased() {
            source.fail("other proxies use another header; give each listener its own `clients`")
            return
        }
        source.used()
        self.header = header
        networks += more.flatMap(\.acceptedForm)
    }

    /// The keys for `clients`.
    var members: Members {
        ["trustedProxies": .texts(networks.map(\.description).distinct), "forwardedField": forwardedField]
    }

    private var forwardedField: Setting? {
        guard let header, header.lowercased() != "x-forwarded-for" else { return nil }
        return header.lowercased() == "forwarded" ? "forwarded" : .text("header:\(header)")
    }

    /// The originals pass on an earlier proxy's headers by default, so there may be no line that has the note.
    var reminder: String? {
        guard networks.isEmpty, !linesThatKeepTheChain.contains(where: { $0.outcome == .reported }) else { return nil }
        return "If \(Self.advice)."
    }

    func reportDifferences() {
        for line in linesThatStateTheHost where !networks.isEmpty { line.used() }
        for line in linesThatStateTheScheme where !networks.isEmpty {
            line.report("backends get the scheme that a trusted proxy states, so it must not pass on a client's")
        }
        for line in linesThatKeepTheChain where networks.isEmpty {
            line.report("if \(Self.advice)")
        }
        for line in linesThatReplaceTheChain where !networks.isEmpty && forwardedField == nil {
            line.report("backends get the whole chain, whose start a client can choose; let them read X-Real-IP")
        }
    }
}
