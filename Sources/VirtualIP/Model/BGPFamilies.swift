import Posix

/// The address families in which a machine has BGP connections.
package struct BGPFamilies: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package init(of addresses: [IPAddress]) { self.init(addresses.map { $0.isIPv4 ? .ipv4 : .ipv6 }) }

    package static let ipv4: BGPFamilies = BGPFamilies(rawValue: 1)
    package static let ipv6: BGPFamilies = BGPFamilies(rawValue: 2)
}
