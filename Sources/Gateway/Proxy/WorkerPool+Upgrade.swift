import Glibc
import Posix
import Synchronization
import VirtualIP

/// Passing listeners and connections from the old process to the new one during an in-place upgrade.
extension WorkerPool {
    package var count: Int { workers.count }

    /// Takes ownership of listening sockets from the old process of an in-place upgrade. `addListener` uses them
    /// instead of opening new ones for the same address.
    package func inherit(_ sockets: [SocketAddress: [Int32]]) { state.withLock { $0.inherited = sockets } }

    /// The addresses of the listening sockets that were inherited in an in-place upgrade and that no listener has
    /// claimed yet.
    package var inherited: Set<SocketAddress> { state.withLock { Set($0.inherited.keys) } }

    package func closeUnusedInherited() {
        let sockets = state.withLock { state in
            defer { state.inherited = [:] }
            return state.inherited
        }
        for descriptor in sockets.values.joined() { close(descriptor) }
    }

    /// New duplicates of all workers' listening sockets, by address, for the new process of an in-place upgrade. The
    /// caller owns the descriptors.
    package var duplicatedListeners: [SocketAddress: [Int32]] {
        state.withLock { state in
            var shared: [SocketAddress: [Int32]] = [:]
            for (address, descriptors) in zip(state.addresses, state.listeners) where !descriptors.isEmpty {
                if let address { shared[address, default: []] += descriptors.map { FileDescriptor.duplicate(of: $0) } }
            }
            return shared
        }
    }

    /// Returns new duplicates of the workers' sockets of one listener, which the caller owns.
    func duplicatedSockets(of listener: ListenerID) -> [Int32] {
        state.withLock { $0.listeners[listener.value].map(FileDescriptor.duplicate) }
    }

    /// Hands the listeners to the new process of an in-place upgrade, and each connection as soon as it is idle. The
    /// workers exit when their remaining connections have ended, or at the deadline.
    package func transferToNewProcess(_ departing: DepartingConnections, until deadline: Instant) {
        state.withLock { state in
            state.isTransferredToNewProcess = true
            for index in state.listeners.indices { state.listeners[index] = [] }
            for worker in workers { post(.transferToNewProcess(departing, until: deadline), to: worker) }
            peerCacheWorker?.post(.drain(until: deadline))
        }
    }

    /// Stops listening on these addresses. This also affects another process that holds duplicates of the sockets.
    package func removeListeners(on addresses: Set<IPAddress>) {
        let listeners = state.withLock { state in
            state.addresses.indices.filter { state.addresses[$0].map { addresses.contains($0.ip) } ?? false }
        }
        for listener in listeners { removeListener(ListenerID(listener)) }
    }

    /// Removes and returns the sockets for `address` that were inherited in an in-place upgrade and are still
    /// listening, and closes the others.
    func takeInherited(_ address: SocketAddress) -> [Int32] {
        let descriptors = state.withLock { $0.inherited.removeValue(forKey: address) } ?? []
        return descriptors.filter { descriptor in
            let isListening = Socket.isListening(descriptor)
            if !isListening { close(descriptor) }
            return isListening
        }
    }

    package var haveAllExited: Bool { workers.allSatisfy { $0.hasExited.load(ordering: .acquiring) } }
}
