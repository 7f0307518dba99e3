import Gateway
import Posix
import Raft

/// Raises the cluster's feature level when an operator's change requires it and every member supports the new level.
extension NodeAdminServices {
    /// Proposes `command`, after first raising the cluster's feature level to the highest of `needs` if necessary.
    func propose(
        _ command: ClusterCommand, needing needs: [FeatureLevelRequirement?], by author: String,
        _ completion: @escaping AdminServices.Completion<CommandOutcome>
    ) {
        let highest = needs.compactMap(\.self).max { $0.level < $1.level }
        let view = view.current
        guard let need = highest, view?.state.level ?? .released < need.level else {
            return propose(command, completion)
        }
        // The feature level can never be lowered, so do not raise it for a command that would be rejected anyway.
        do throws(BinaryDecodingError) { try raft.check(command.encoded()) } catch {
            return completion(.failure(.refused(.beyondLimit(error))))
        }
        let strangers = sources(of: view, isStale: true).members(below: need.level)
        guard strangers.isEmpty else {
            return completion(.failure(.refused(.unknownToMembers(need, strangers))))
        }
        propose(.raiseLevel(need.level, author: author, at: .now())) { result in
            switch result {
            case .success(.refused), .failure: completion(result)
            case .success: propose(command, completion)
            }
        }
    }
}
