import Posix
import Synchronization

/// Serializes configuration edits, because concurrent edits would fail with revision conflicts. The length of the queue
/// is bounded by the number of admin connections.
final class ConfigurationEditQueue: Sendable {
    typealias Edit = @Sendable (_ done: @escaping @Sendable () -> Void) -> Void

    private struct State {
        var isBusy = false
        var waiting: [Edit] = []
    }

    private let state = Lock(State())

    func run(_ edit: @escaping Edit) {
        let canStart = state.withLock { state in
            if state.isBusy { state.waiting.append(edit) }
            defer { state.isBusy = true }
            return !state.isBusy
        }
        if canStart { edit({ self.runNext() }) }
    }

    private func runNext() {
        let edit = state.withLock { state -> Edit? in
            state.isBusy = !state.waiting.isEmpty
            return state.waiting.isEmpty ? nil : state.waiting.removeFirst()
        }
        edit?({ self.runNext() })
    }
}
