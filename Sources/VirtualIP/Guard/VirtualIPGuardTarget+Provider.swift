extension VirtualIPGuardTarget {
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
