import CLinux
import Glibc
import Posix

/// A NETLINK_ROUTE socket.
package struct NetlinkSocket: ~Copyable {
    /// The rtnetlink multicast groups to subscribe to.
    package struct Groups: OptionSet, Sendable {
        package let rawValue: UInt32
        package init(rawValue: UInt32) { self.rawValue = rawValue }
        package static let links = Groups(rawValue: UInt32(RTMGRP_LINK))
        package static let ipv4Addresses = Groups(rawValue: UInt32(RTMGRP_IPV4_IFADDR))
        package static let ipv6Addresses = Groups(rawValue: UInt32(RTMGRP_IPV6_IFADDR))
    }

    /// The kernel responds to an rtnetlink request before `send` returns, so this timeout expires only if the response
    /// was lost.
    private static let responseTimeout = timeval(tv_sec: 0, tv_usec: 20_000)
    private static let receiveBufferBytes = 32 << 10

    private let descriptor: FileDescriptor
    private var sequence: UInt32 = 0

    package init(groups: Groups = []) throws(SystemError) {
        let raw = socket(AF_NETLINK, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), NETLINK_ROUTE)
        guard raw >= 0 else { throw SystemError("open a netlink socket") }
        let descriptor = FileDescriptor(owning: raw)
        var address = sockaddr_nl()
        address.nl_family = sa_family_t(AF_NETLINK)
        address.nl_groups = groups.rawValue
        let bound = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(raw, $0, socklen_t(MemoryLayout<sockaddr_nl>.size))
            }
        }
        guard bound == 0 else { throw SystemError("bind a netlink socket") }
        self.descriptor = descriptor
    }

    package init(owning raw: Int32) { descriptor = FileDescriptor(owning: raw) }

    /// Returns the descriptor and transfers its ownership to the caller.
    package consuming func take() -> Int32 { descriptor.take() }

    package var raw: Int32 { descriptor.raw }

    /// Adds an address with a lifetime of `lifetimeSeconds`, or resets the lifetime if the address exists.
    package mutating func add(
        _ address: IPAddress, interface: UInt32, lifetimeSeconds: UInt32
    ) throws(SystemError) {
        let request = NetlinkRequest.add(
            address, interface: interface, lifetimeSeconds: lifetimeSeconds, sequence: nextSequence())
        try change("add address", address, request)
    }

    package mutating func delete(_ address: IPAddress, interface: UInt32) throws(SystemError) {
        let sequence = nextSequence()
        try change("remove address", address, NetlinkRequest.delete(address, interface: interface, sequence: sequence))
    }

    /// Deletes an address. It is not an error if the address, the interface or IPv6 support is missing.
    package mutating func deleteIfPresent(_ address: IPAddress, interface: UInt32) throws(SystemError) {
        do throws(SystemError) { try delete(address, interface: interface) } catch {
            let isAbsent = [EADDRNOTAVAIL, ENODEV, ENXIO, EOPNOTSUPP, EAFNOSUPPORT].contains(error.code)
            if !isAbsent { throw error }
        }
    }

    package mutating func addresses() throws(SystemError) -> [InterfaceAddress] {
        try dump(NetlinkRequest.dumpAddresses, "list addresses") { event in
            if case .address(let address) = event { [address] } else { [] }
        }
    }

    package mutating func defaultGateways() throws(SystemError) -> [DefaultGateway] {
        try dump(NetlinkRequest.dumpRoutes, "list routes") { event in
            if case .route(let gateways, _) = event { gateways } else { [] }
        }
    }

    mutating func unresolvedNeighbours() throws(SystemError) -> [UnresolvedNeighbour] {
        try dump(NetlinkRequest.dumpNeighbours, "list neighbours") { event in
            if case .unresolvedNeighbour(let neighbour) = event { [neighbour] } else { [] }
        }
    }

    private mutating func dump<Item>(
        _ request: (_ sequence: UInt32) -> [UInt8], _ operation: String, selecting items: (NetlinkEvent) -> [Item]
    ) throws(SystemError) -> [Item] {
        try send(request(nextSequence()), operation)
        var found: [Item] = []
        while true {
            for event in try receive(operation) {
                if case .dumpDone(sequence) = event { return found }
                if case .acknowledgement(sequence, let code) = event { throw SystemError(operation, code: code) }
                found += items(event)
            }
        }
    }

    /// Returns whether the kernel delivers packets for an IPv6 address on `interface` to this machine.
    package mutating func isLocal(_ address: IPAddress, interface: UInt32) throws(SystemError) -> Bool {
        try send(NetlinkRequest.getRoute(to: address, from: interface, sequence: nextSequence()), "query a route")
        while true {
            for event in try receive("query a route") {
                switch event {
                case .route(_, let isLocal): return isLocal
                case .acknowledgement(sequence, _): return false
                case .acknowledgement, .dumpDone, .address, .addressRemoved, .link, .unresolvedNeighbour, .other: break
                }
            }
        }
    }

    /// Returns whether the interface is up and has a carrier.
    package mutating func isUp(interface: UInt32) throws(SystemError) -> Bool {
        try send(NetlinkRequest.getLink(interface: interface, sequence: nextSequence()), "query the interface")
        while true {
            for event in try receive("query the interface") {
                switch event {
                case .link(interface, let isUp): return isUp
                case .acknowledgement(sequence, let code): throw SystemError("query the interface", code: code)
                case .acknowledgement, .dumpDone, .address, .addressRemoved, .link, .route, .unresolvedNeighbour,
                    .other:
                    break
                }
            }
        }
    }

    /// Blocks until a datagram arrives and returns its messages. A socket that only listens to multicast groups has no
    /// timeout.
    package borrowing func receive(_ operation: String) throws(SystemError) -> [NetlinkEvent] {
        try withUnsafeTemporaryAllocation(byteCount: Self.receiveBufferBytes, alignment: 8) {
            buffer throws(SystemError) in
            let count = retryingOnInterrupt { recv(descriptor.raw, buffer.baseAddress!, buffer.count, 0) }
            guard count >= 0 else { throw SystemError(operation) }
            return NetlinkEvent.parse(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
        }
    }

    mutating func nextSequence() -> UInt32 {
        sequence &+= 1
        return sequence
    }

    borrowing func change(
        _ operation: String, _ subject: some CustomStringConvertible, _ message: [UInt8]
    ) throws(SystemError) {
        try send(message, operation)
        while true {
            for event in try receive(operation) {
                guard case .acknowledgement(sequence, let code) = event else { continue }
                if code != 0 { throw SystemError(operation, subject.description, code: code) }
                return
            }
        }
    }

    private borrowing func send(_ message: [UInt8], _ operation: String) throws(SystemError) {
        var timeout = Self.responseTimeout
        setsockopt(descriptor.raw, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        let sent = message.withUnsafeBytes { bytes in
            retryingOnInterrupt { Glibc.send(descriptor.raw, bytes.baseAddress!, bytes.count, 0) }
        }
        guard sent == message.count else { throw SystemError(operation) }
    }
}
