import HTTP
import Model

extension NodeMetrics {
    func write(tcpListeners page: inout PrometheusTextWriter) {
        func samples(_ value: (TCPListenerStats) -> UInt64) -> [PrometheusTextWriter.Sample] {
            tcpListeners.map { .init(Double(value($0.stats)), ("listener", $0.name)) }
        }
        page.family("gwnode_tcp_connections", .gauge, "Open connections to a listener with forwardTo.", samples(\.open))
        page.family(
            "gwnode_tcp_connections_accepted_total", .counter, "Connections that a listener with forwardTo accepted.",
            samples(\.accepted))
        page.family(
            "gwnode_tcp_connections_ended_total", .counter, "TCP connections that have ended, by reason.",
            tcpListeners.flatMap { name, stats in
                TunnelEndReason.allCases.map { reason -> PrometheusTextWriter.Sample in
                    .init(Double(stats.ended[reason] ?? 0), ("listener", name), ("reason", "\(reason.name)"))
                }
            })
        page.family(
            "gwnode_tcp_received_bytes_total", .counter, "Bytes forwarded from TCP clients to backends.",
            samples(\.bytesReceived))
        page.family(
            "gwnode_tcp_sent_bytes_total", .counter, "Bytes forwarded from backends to TCP clients.",
            samples(\.bytesSent))
    }
}
