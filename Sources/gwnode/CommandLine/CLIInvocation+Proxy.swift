import HTTP
import Node
import Posix

extension CLIInvocation {
    private static let defaultPort: UInt16 = 8080

    static func proxy(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        guard let list = parsed.value("--to") else {
            throw UsageError("proxy needs --to HOST:PORT, the server to forward to")
        }
        var targets: [HostPort] = []
        for text in list.split(separator: ",", omittingEmptySubsequences: false) {
            targets.append(try target(String(text)))
        }
        return .proxy(
            listen: try proxyListen(parsed.value("--listen")), to: targets, directory: parsed.value("--directory"),
            prints: parsed.has("--print"), isTCP: parsed.has("--tcp"))
    }

    /// Parses a `--to` value: `HOST:PORT`, an `http://` URL, or a port alone, which means 127.0.0.1.
    static func target(_ text: String) throws(UsageError) -> HostPort {
        if text.hasPrefix("https://") {
            throw UsageError(
                "--to \(printable(text)): HTTPS servers need a gateway file with `tls` in the upstream; "
                    + "start with the files that --print shows")
        }
        var address = text.hasPrefix("http://") ? String(text.dropFirst("http://".count)) : text
        if address.hasSuffix("/") { address.removeLast() }
        if let port = port(address) { return HostPort(host: "127.0.0.1", port: port) }
        if let target = HostPort(parsing: address) { return target }
        throw UsageError("--to \(printable(text)) is not HOST:PORT, as in 127.0.0.1:3000 or localhost:3000")
    }

    private static func proxyListen(_ text: String?) throws(UsageError) -> SocketAddress {
        let wildcard = ListenAddressSet.wildcardAddress
        guard let text else { return SocketAddress(ip: wildcard, port: defaultPort) }
        if let port = port(text) { return SocketAddress(ip: wildcard, port: port) }
        if let address = HostPort(parsing: text.replacing("localhost:", with: "127.0.0.1:"))?.numericAddress {
            return address
        }
        throw UsageError("--listen \(printable(text)) is not [IP]:PORT, as in :8080 or 127.0.0.1:8080")
    }

    /// Parses a port written as `3000` or `:3000`. Returns nil for anything else.
    private static func port(_ text: String) -> UInt16? {
        let digits = text.hasPrefix(":") ? text.dropFirst() : text[...]
        guard digits.utf8.allSatisfy({ 0x30...0x39 ~= $0 }), let port = UInt16(digits), port > 0 else { return nil }
        return port
    }
}
