import Posix
import State

/// Fuzzes a log of commands. Each must survive encoding, a refused one must change nothing, and a node that starts from a
/// snapshot in the middle must reach the same state as one that applies the whole log.
func fuzzStateCommands(_ input: [UInt8]) {
    _ = try? ReplicatedState(decoding: input)
    let changes = Input.messages(in: input).compactMap {
        checkRoundTrip($0, decode: ReplicatedState.Change.init(decoding:)) { $0.encoded() }
    }.filter(canBeProposed)
    var state = ReplicatedState()
    for change in changes[..<(changes.count / 2)] { _ = apply(change, to: &state) }
    var follower = restoreSnapshot(of: state)
    for change in changes[(changes.count / 2)...] {
        check(apply(change, to: &state) == apply(change, to: &follower), "nodes disagree on the outcome of \(change)")
    }
    check(restoreSnapshot(of: state).encoded() == follower.encoded(), "nodes write different snapshots")
}

/// The decoder accepts some commands that no node makes, and for which the state promises nothing.
private func canBeProposed(_ change: ReplicatedState.Change) -> Bool {
    switch change {
    case .cluster(.setStickySecret(let secret, _)): !secret.isEmpty
    default: true
    }
}

private func apply(_ change: ReplicatedState.Change, to state: inout ReplicatedState) -> StateCommandOutcome {
    // A proposer raises the feature level before it uses a newer command.
    if case .cluster(let command) = change {
        _ = state.cluster.apply(.raiseLevel(command.requiredLevel, author: "", at: WallTime(millisecondsSince1970: 0)))
    }
    let previous = state
    let outcome = state.apply(change)
    if case .refused = outcome { check(state == previous, "\(change) is refused, but changes the state") }
    return outcome
}

private func restoreSnapshot(of state: ReplicatedState) -> ReplicatedState {
    do {
        let restored = try ReplicatedState(decoding: state.encoded())
        check(restored == state, "a snapshot changes\n\(state) to\n\(restored)")
        return restored
    } catch { fatalError("the snapshot cannot be read: \(error)") }
}
