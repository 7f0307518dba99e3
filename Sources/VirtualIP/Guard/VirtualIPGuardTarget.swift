import Posix

/// Where a guard process puts the virtual addresses.
package enum VirtualIPGuardTarget: Equatable, Sendable {
    case link(interface: String)
    case routed(convergenceTime: Nanoseconds)

    package var interface: String {
        switch self {
        case .link(let interface): interface
        case .routed: RoutedSettings.interface
        }
    }

    /// The arguments that follow `gwnode guard`. The interface comes first, because it identifies the guard.
    var arguments: [String] {
        switch self {
        case .link: [interface]
        case .routed(let convergenceTime): [interface, String(convergenceTime.count)]
        }
    }

    package init?(arguments: [String]) {
        if arguments.count == 1 {
            self = .link(interface: arguments[0])
        } else if arguments.count == 2, arguments[0] == RoutedSettings.interface, let count = UInt64(arguments[1]) {
            self = .routed(convergenceTime: Nanoseconds(count))
        } else {
            return nil
        }
    }

    /// The parameters are those of `NetlinkVirtualIPProvider`.
    package func makeProvider(
        fallbackFence: VirtualIPFenceKind, claim: NetworkInterfaceLock? = nil, onChange: @escaping @Sendable () -> Void
    ) throws(VirtualIPError) -> any VirtualIPProvider {
        switch self {
        case .link(let interface):
            try MultiInterfaceVirtualIPProvider(
                interface: interface, fallbackFence: fallbackFence, claim: claim, onChange: onChange)
        case .routed(let convergenceTime):
            try RoutedVirtualIPProvider(
                convergenceTime: convergenceTime, fallbackFence: fallbackFence, claim: claim, onChange: onChange)
        }
    }
}
