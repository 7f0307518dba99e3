import Admin
import Model
import Posix
import Raft
import State

/// Raises the cluster's feature level when an operator's change requires it and every member supports the new level.
extension NodeAdminServices {
    /// Proposes `command`, after first raising the cluster's feature level to the highest of `needs` if necessary.
    func propose(
        _ command: ClusterStateCommand, needing needs: [FeatureLevelRequirement?], by author: String,
        _ completion: @escaping AdminServices.Completion<StateCommandOutcome>
    ) {
        let highest = needs.compactMap(\.self).max { $0.level < $1.level }
        let view = view.current
        guard let requiredLevel = highest, view?.state.level ?? .released < requiredLevel.level else {
            return propose(command, completion)
        }
        // The feature level can never be lowered, so do not raise it for a command that would be rejected anyway.
        do throws(BinaryDecodingError) { try raft.validate(command.encoded()) } catch {
            return completion(.failure(.refused(.beyondLimit(error))))
        }
        let outdatedMembers = sources(of: view, isStale: true).members(below: requiredLevel.level)
        guard outdatedMembers.isEmpty else {
            return completion(.failure(.refused(.unsupportedByMembers(requiredLevel, outdatedMembers))))
        }
        propose(.raiseLevel(requiredLevel.level, author: author, at: .now())) { result in
            switch result {
            case .success(.refused), .failure: completion(result)
            case .success: propose(command, completion)
            }
        }
    }
}
