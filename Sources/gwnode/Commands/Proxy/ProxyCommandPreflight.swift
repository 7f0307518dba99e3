import Glibc
import HTTP
import Node
import Posix

/// Checks local ports and the reachability of backends before `gwnode proxy` starts.
enum ProxyCommandPreflight {
    private static let connectTimeout = Nanoseconds.milliseconds(300)

    /// Returns the targets without duplicates. Development servers often listen on only one address of `localhost`, so
    /// that name expands to the addresses that accept connections, or to all of them if none does.
    static func backends(_ targets: [HostPort]) -> [HostPort] {
        var backends: [HostPort] = []
        for target in targets {
            let all = target.host == "localhost" ? (try? target.resolved()) ?? [] : []
            let reachable = all.filter { connectError(to: $0) == nil }
            let resolved = all.isEmpty ? [target] : (reachable.isEmpty ? all : reachable).map(HostPort.init)
            for backend in resolved where !backends.contains(backend) { backends.append(backend) }
        }
        return backends
    }

    /// Returns the reason why a backend is unreachable, or nil if any of its addresses accepts a connection.
    static func connectError(to backend: HostPort) -> String? {
        do throws(HostResolutionError) {
            let errors: [SystemError?] = try backend.resolved().map { connectError(to: $0) }
            return errors.contains(nil) ? nil : errors[0].map { SystemError.message(for: $0.code) }
        } catch {
            return "\(error)"
        }
    }

    /// Tries to connect to `address`. Returns the error, or nil on success.
    static func connectError(to address: SocketAddress) -> SystemError? {
        do throws(SystemError) {
            let socket = try Socket.startConnecting(to: address)
            guard !Poll.wait(for: socket.raw, .write, until: .now() + connectTimeout).isEmpty else {
                return SystemError("connect to", "\(address)", code: ETIMEDOUT)
            }
            let code = Socket.pendingError(socket.raw)
            return code == 0 ? nil : SystemError("connect to", "\(address)", code: code)
        } catch {
            return error
        }
    }

    static func requireFree(_ address: SocketAddress) throws(CommandError) {
        do throws(SystemError) { _ = try Socket.listen(on: address) } catch {
            guard error.code == EADDRINUSE else { throw CommandError(.failure, "\(error); \(error.hint)") }
            throw CommandError(
                .failure,
                "port \(address.port) is already in use; run `ss -ltnp 'sport = :\(address.port)'` to see by which program, "
                    + "or use another port with --listen")
        }
    }

    /// Returns a free loopback address, with `port` if that is available and an ephemeral port otherwise.
    static func freeLoopbackAddress(preferring port: UInt16) throws(CommandError) -> SocketAddress {
        let loopback = IPAddress(v4: 0x7f00_0001)
        let preferred = SocketAddress(ip: loopback, port: port)
        if (try? Socket.listen(on: preferred)) != nil { return preferred }
        do throws(SystemError) {
            let socket = try Socket.listen(on: SocketAddress(ip: loopback, port: 0))
            guard let address = Socket.localAddress(of: socket.raw) else { throw SystemError("getsockname") }
            return address
        } catch {
            throw CommandError(.failure, "\(error); \(error.hint)")
        }
    }
}
