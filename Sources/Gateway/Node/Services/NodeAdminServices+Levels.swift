import Admin
import Model
import Posix
import Raft
import State

/// Takes an operator's change through the `LevelGate`.
extension NodeAdminServices {
    /// Proposes `command`, after raising the cluster's feature level if that is necessary.
    ///
    /// - Parameter requirement: What the change needs beyond the format of its command, such as a new key in a file.
    func propose(
        _ command: ClusterStateCommand, needing requirement: FeatureLevelRequirement?, by author: String,
        _ completion: @escaping AdminCompletion<StateCommandOutcome>
    ) {
        if view.current?.state.level ?? .released >= LevelGate.level(for: command, needing: requirement) {
            return submit(.cluster(command), completion)
        }
        do throws(BinaryDecodingError) { try raft.validate(command.encoded()) } catch {
            return completion(.failure(.refused(.beyondLimit(error))))
        }
        readState(.linearizable) { result in
            guard case .success(let state) = result, let releases = view.current?.memberReleases(node) else {
                return completion(.failure(AdminError(ProposalError.noLeader)))
            }
            let gate: LevelGate = LevelGate(
                state, releases, sensitiveSettings: state.sensitiveSettings(reusing: dataPlane.files))
            switch gate.admit(command, needing: requirement) {
            case .propose(let admitted): submit(.cluster(admitted), completion)
            case .refuse(let refusal): completion(.failure(.refused(refusal)))
            case .raise(let level):
                submit(.cluster(.raiseLevel(level, author: author, at: .now()))) { result in
                    if case .success = result { submit(.cluster(command), completion) } else { completion(result) }
                }
            }
        }
    }
}
