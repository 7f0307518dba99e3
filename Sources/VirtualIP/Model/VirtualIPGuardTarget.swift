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
    package var arguments: [String] {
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
}
