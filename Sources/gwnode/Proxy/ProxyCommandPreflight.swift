import Gateway
import Glibc
import Posix

/// Checks local ports and the reachability of backends before `gwnode proxy` starts.
enum ProxyCommandPreflight {
    private static let answerLimit = Nanoseconds.milliseconds(300)

    /// Returns the targets without duplicates. Development servers often listen on only one address of `localhost`, so
    /// that name expands to the addresses that accept connections, or to all of them if none does.
    static func backends(_ targets: [HostPort]) -> [HostPort] {
        var backends: [HostPort] = []
        for target in targets {
            let all = target.host == "localhost" ? (try? target.resolved()) ?? [] : []
            let answering = all.filter { obstacle(to: $0) == nil }
            let places = all.isEmpty ? [target] : (answering.isEmpty ? all : answering).map(HostPort.init)
            for place in places where !backends.contains(place) { backends.append(place) }
        }
        return backends
    }

    /// Returns the reason why a backend is unreachable, or nil if any of its addresses accepts a connection.
    static func obstacle(to backend: HostPort) -> String? {
        do throws(HostResolutionError) {
            let obstacles: [SystemError?] = try backend.resolved().map { obstacle(to: $0) }
            return obstacles.contains(nil) ? nil : obstacles[0].map { SystemError.message(for: $0.code) }
        } catch {
            return "\(error)"
        }
    }

    /// Tries to connect to `address`. Returns the error, or nil on success.
    static func obstacle(to address: SocketAddress) -> SystemError? {
        do throws(SystemError) {
            let socket = try Socket.startConnecting(to: address)
            var waiting = pollfd(fd: socket.raw, events: Int16(POLLOUT), revents: 0)
            guard poll(&waiting, 1, Int32(answerLimit.milliseconds)) > 0 else {
                return SystemError("connect to", "\(address)", code: ETIMEDOUT)
            }
            let code = Socket.pendingError(socket.raw)
            return code == 0 ? nil : SystemError("connect to", "\(address)", code: code)
        } catch {
            return error
        }
    }

    static func expectFree(_ address: SocketAddress) throws(CommandError) {
        do throws(SystemError) { _ = try Socket.listen(on: address) } catch {
            guard error.code == EADDRINUSE else { throw CommandError(.failure, "\(error); \(error.cure)") }
            throw CommandError(
                .failure,
                "port \(address.port) is already in use; run `ss -ltnp 'sport = :\(address.port)'` to see by which program, "
                    + "or use another port with --listen")
        }
    }

    /// Returns a free loopback address, with `port` if that is available and an ephemeral port otherwise.
    static func freeLocal(preferring port: UInt16) throws(CommandError) -> SocketAddress {
        let local = IPAddress(v4: 0x7f00_0001)
        let preferred = SocketAddress(ip: local, port: port)
        if (try? Socket.listen(on: preferred)) != nil { return preferred }
        do throws(SystemError) {
            let socket = try Socket.listen(on: SocketAddress(ip: local, port: 0))
            guard let address = Socket.localAddress(of: socket.raw) else { throw SystemError("getsockname") }
            return address
        } catch {
            throw CommandError(.failure, "\(error); \(error.cure)")
        }
    }
}
