import Model
import Posix

/// The number of connections that one node has open on a listener with `forwardTo`.
package struct OpenTCPConnections: Equatable, Sendable {
    package var listener: String
    package var count: UInt32

    package init(listener: String, count: UInt64) {
        self.listener = listener
        self.count = UInt32(clamping: count)
    }
}

extension OpenTCPConnections: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        listener = try reader.readString("listener", limit: 64)
        count = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(listener)
        writer.write(count)
    }
}

extension StatusDocument {
    /// A listener with `forwardTo`.
    package struct TCPListener: Codable, Equatable, Sendable {
        package var name: String
        package var port: UInt16
        /// `none`, `terminated` or `passthrough`.
        package var tls: String
        package var upstreams: [String]
        /// The number of open connections on all live nodes.
        package var connections: Int
    }
}

extension ClusterStatusInputs {
    /// The listeners with `forwardTo`, or nil if there are none.
    var tcpListenerDocuments: [StatusDocument.TCPListener]? {
        let reported = aliveExtensions.flatMap(\.report.tcpConnections)
        let documents = (configuration?.listeners ?? []).compactMap { listener -> StatusDocument.TCPListener? in
            guard let forwarding = listener.forwarding else { return nil }
            let open = reported.filter { $0.listener == listener.name }.reduce(0) { $0 + Int($1.count) }
            return StatusDocument.TCPListener(
                name: listener.name, port: listener.port,
                tls: forwarding.isPassthrough ? "passthrough" : listener.tls == nil ? "none" : "terminated",
                upstreams: forwarding.upstreams, connections: open)
        }
        return documents.isEmpty ? nil : documents
    }
}

extension StatusDocument {
    /// The effect on clients while an upstream has no backend for them.
    package func refusal(by upstream: Upstream) -> String {
        tcpListeners?.contains { $0.upstreams.contains(upstream.name) } == true ? "a TCP reset" : "503"
    }
}
