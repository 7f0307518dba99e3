import HTTP
import Posix
import Proxy

/// Returns the index of the backend that `ip-hash` gives each client. It depends on the backends' ports, which differ
/// between runs, so a test cannot expect a few clients to reach every backend.
func ipHashChoices(of clients: [String], among backends: [SocketAddress]) -> [String] {
    let table = MaglevTable.build(keys: backends.map(StableHash.hash), weights: backends.map { _ in 1 })
    return clients.map { "\(table[Int(StableHash.hash(IPAddress($0)!) % UInt64(table.count))])" }
}
