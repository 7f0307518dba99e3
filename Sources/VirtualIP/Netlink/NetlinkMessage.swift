import CLinux
import Posix

/// Encodes the rtnetlink(7) requests that are needed to manage virtual addresses, in host byte order.
package enum NetlinkRequest {
    /// Encodes RTM_NEWADDR for a host address (/32 or /128). An IPv6 address skips duplicate address detection, which
    /// would keep it unusable for over a second, and is deprecated so that it is never chosen as a source address.
    ///
    /// The kernel removes the address after `lifetimeSeconds`, even if no gwnode process is running by then.
    package static func add(
        _ address: IPAddress, interface: UInt32, lifetimeSeconds: UInt32, sequence: UInt32
    ) -> [UInt8] {
        let flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE
        var message = addressMessage(Int32(RTM_NEWADDR), flags, address, interface, sequence)
        let preferred = address.isIPv4 ? lifetimeSeconds : 0
        let lifetimes = ifa_cacheinfo(ifa_prefered: preferred, ifa_valid: lifetimeSeconds, cstamp: 0, tstamp: 0)
        message.appendAttribute(UInt16(IFA_CACHEINFO), withUnsafeBytes(of: lifetimes) { Array($0) })
        return message.finished()
    }

    package static func delete(_ address: IPAddress, interface: UInt32, sequence: UInt32) -> [UInt8] {
        addressMessage(Int32(RTM_DELADDR), NLM_F_REQUEST | NLM_F_ACK, address, interface, sequence).finished()
    }

    /// Encodes a request for all addresses of the machine. The kernel responds with RTM_NEWADDR messages and
    /// NLMSG_DONE.
    package static func dumpAddresses(sequence: UInt32) -> [UInt8] {
        var message = NetlinkMessageBuilder(type: Int32(RTM_GETADDR), flags: NLM_F_REQUEST | NLM_F_DUMP, sequence)
        message.append(ifaddrmsg())
        return message.finished()
    }

    /// Encodes a request for the routes of all tables. The kernel responds with RTM_NEWROUTE messages and NLMSG_DONE.
    package static func dumpRoutes(sequence: UInt32) -> [UInt8] {
        var message = NetlinkMessageBuilder(type: Int32(RTM_GETROUTE), flags: NLM_F_REQUEST | NLM_F_DUMP, sequence)
        message.append(rtmsg())
        return message.finished()
    }

    /// Encodes a request for the neighbours of all interfaces. The kernel responds with RTM_NEWNEIGH messages and
    /// NLMSG_DONE.
    static func dumpNeighbours(sequence: UInt32) -> [UInt8] {
        var message = NetlinkMessageBuilder(type: Int32(RTM_GETNEIGH), flags: NLM_F_REQUEST | NLM_F_DUMP, sequence)
        message.append(ndmsg())
        return message.finished()
    }

    /// Encodes RTM_GETROUTE for an IPv6 packet that arrives on `interface`. The kernel responds with RTM_NEWROUTE, or
    /// with an error if it has no route.
    package static func getRoute(to address: IPAddress, from interface: UInt32, sequence: UInt32) -> [UInt8] {
        var message = NetlinkMessageBuilder(type: Int32(RTM_GETROUTE), flags: NLM_F_REQUEST, sequence)
        var body = rtmsg()
        (body.rtm_family, body.rtm_dst_len) = (UInt8(AF_INET6), 128)
        message.append(body)
        message.appendAttribute(UInt16(RTA_DST.rawValue), address.networkBytes)
        message.appendAttribute(UInt16(RTA_IIF.rawValue), withUnsafeBytes(of: interface) { Array($0) })
        return message.finished()
    }

    /// Encodes RTM_GETLINK for one interface. The kernel responds with RTM_NEWLINK.
    package static func getLink(interface: UInt32, sequence: UInt32) -> [UInt8] {
        var message = NetlinkMessageBuilder(type: Int32(RTM_GETLINK), flags: NLM_F_REQUEST, sequence)
        var body = ifinfomsg()
        body.ifi_index = Int32(interface)
        message.append(body)
        return message.finished()
    }

    private static func addressMessage(
        _ type: Int32, _ flags: Int32, _ address: IPAddress, _ interface: UInt32, _ sequence: UInt32
    ) -> NetlinkMessageBuilder {
        var message = NetlinkMessageBuilder(type: type, flags: flags, sequence)
        message.append(
            ifaddrmsg(
                ifa_family: UInt8(address.isIPv4 ? AF_INET : AF_INET6), ifa_prefixlen: address.isIPv4 ? 32 : 128,
                ifa_flags: address.isIPv4 ? 0 : UInt8(IFA_F_NODAD), ifa_scope: 0, ifa_index: interface))
        message.appendAttribute(UInt16(IFA_LOCAL), address.networkBytes)
        message.appendAttribute(UInt16(IFA_ADDRESS), address.networkBytes)
        return message
    }
}

/// A netlink message from the kernel, reduced to the fields that gwnode uses.
package enum NetlinkEvent: Equatable, Sendable {
    /// The result of a request. `code` is 0 on success, otherwise an errno.
    case acknowledgement(sequence: UInt32, code: Int32)
    case dumpDone(sequence: UInt32)
    case address(InterfaceAddress)
    case addressRemoved(IPAddress, interface: UInt32)
    case link(interface: UInt32, isUp: Bool)
    /// A route, with its gateways if it is a default route. A local route delivers packets to this machine.
    case route([DefaultGateway], isLocal: Bool)
    case unresolvedNeighbour(UnresolvedNeighbour)
    case other

    /// Parses all messages in one datagram, and stops at the first one whose length is invalid.
    package static func parse(_ bytes: UnsafeRawBufferPointer) -> [NetlinkEvent] {
        bytes.netlinkMessages.map(parse)
    }

    private static func parse(_ header: nlmsghdr, _ body: Slice<UnsafeRawBufferPointer>) -> NetlinkEvent {
        switch Int32(header.nlmsg_type) {
        case NLMSG_ERROR:
            guard let code = body.read(Int32.self), code <= 0, code > Int32.min else { return .other }
            return .acknowledgement(sequence: header.nlmsg_seq, code: -code)
        case NLMSG_DONE:
            return .dumpDone(sequence: header.nlmsg_seq)
        case Int32(RTM_NEWADDR):
            return parseAddress(body).map { .address($0) } ?? .other
        case Int32(RTM_DELADDR):
            return parseAddress(body).map { .addressRemoved($0.address, interface: $0.interface) } ?? .other
        case Int32(RTM_NEWROUTE):
            return .route(DefaultGateway.parse(body), isLocal: body.read(rtmsg.self)?.rtm_type == UInt8(RTN_LOCAL))
        case Int32(RTM_NEWNEIGH):
            return UnresolvedNeighbour(body).map { .unresolvedNeighbour($0) } ?? .other
        case Int32(RTM_NEWLINK):
            guard let message = body.read(ifinfomsg.self) else { return .other }
            let lowerUp: UInt32 = 1 << 16
            let isUp = message.ifi_flags & UInt32(IFF_UP) != 0 && message.ifi_flags & lowerUp != 0
            return .link(interface: UInt32(bitPattern: message.ifi_index), isUp: isUp)
        case Int32(RTM_DELLINK):
            guard let message = body.read(ifinfomsg.self) else { return .other }
            return .link(interface: UInt32(bitPattern: message.ifi_index), isUp: false)
        default:
            return .other
        }
    }

    /// Parses an address message. IFA_LOCAL takes precedence, because IFA_ADDRESS is the peer's address on
    /// point-to-point links.
    private static func parseAddress(_ body: Slice<UnsafeRawBufferPointer>) -> InterfaceAddress? {
        guard let message = body.read(ifaddrmsg.self) else { return nil }
        var found: IPAddress?
        var secondsLeft: UInt32?
        var createdAt: UInt32 = 0
        var remaining = body.dropFirst(MemoryLayout<ifaddrmsg>.size)
        while let attribute = remaining.read(rtattr.self), Int(attribute.rta_len) >= MemoryLayout<rtattr>.size,
            Int(attribute.rta_len) <= remaining.count
        {
            let value = remaining.prefix(Int(attribute.rta_len)).dropFirst(MemoryLayout<rtattr>.size)
            if attribute.rta_type == IFA_LOCAL || (attribute.rta_type == IFA_ADDRESS && found == nil) {
                found = IPAddress(networkBytes: value) ?? found
            } else if attribute.rta_type == IFA_CACHEINFO, let lifetimes = value.read(ifa_cacheinfo.self) {
                secondsLeft = lifetimes.ifa_valid == .max ? nil : lifetimes.ifa_valid
                createdAt = lifetimes.cstamp
            }
            remaining = remaining.dropFirst(netlinkAligned(Int(attribute.rta_len)))
        }
        guard let found else { return nil }
        var address = InterfaceAddress(
            found, prefixLength: message.ifa_prefixlen, interface: message.ifa_index, secondsLeft: secondsLeft)
        address.createdAt = createdAt
        return address
    }
}

extension UnsafeRawBufferPointer {
    var netlinkMessages: [(header: nlmsghdr, body: SubSequence)] {
        var messages: [(header: nlmsghdr, body: SubSequence)] = []
        var remaining: SubSequence = self[...]
        while let header = remaining.read(nlmsghdr.self), let length = Int(exactly: header.nlmsg_len),
            length >= MemoryLayout<nlmsghdr>.size, length <= remaining.count
        {
            messages.append((header, remaining.prefix(length).dropFirst(MemoryLayout<nlmsghdr>.size)))
            remaining = remaining.dropFirst(netlinkAligned(length))
        }
        return messages
    }
}
