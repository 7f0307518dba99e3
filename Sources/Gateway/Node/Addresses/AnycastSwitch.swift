import Model
import Posix
import Synchronization
import VirtualIP

/// Says whether this node announces anycast addresses. The control thread and the mover set it, and the consensus thread
/// holds the addresses accordingly.
final class AnycastSwitch: Sendable {
    enum Mode {
        /// The cluster does not use anycast.
        case off
        case announcing
        /// The node still announces while its clients finish their requests.
        case withdrawing
        case withdrawn
    }

    /// The time that routers need to follow a withdrawal. Nil unless the provider is `routed`, in which case the node
    /// holds no address while the cluster uses anycast.
    let convergenceTime: Nanoseconds?
    private let current: Lock<Mode>
    private let wake: @Sendable () -> Void

    /// The new process of an upgrade continues what its guard does, until it has read the configuration.
    init(_ node: NodeConfiguration, _ virtualIP: any VirtualIPController, wake: @escaping @Sendable () -> Void) {
        convergenceTime = if case .routed(let settings) = node.virtualAddress { settings.convergenceTime } else { nil }
        let isInherited = (virtualIP as? GuardVirtualIPController)?.isAnycast == true
        current = Lock(!isInherited ? .off : virtualIP.held.isEmpty ? .withdrawn : .announcing)
        self.wake = wake
    }

    var isSupported: Bool { convergenceTime != nil }
    var mode: Mode { current.withLock { $0 } }

    /// Returns false, and changes nothing, if the mode is not `old`.
    @discardableResult
    func change(from old: Mode, to new: Mode) -> Bool {
        let isChanged = current.withLock { mode in
            guard mode == old else { return false }
            mode = new
            return true
        }
        if isChanged { wake() }
        return isChanged
    }

    func turnOff() {
        current.withLock { $0 = .off }
        wake()
    }
}
