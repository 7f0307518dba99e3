import Admin
import Model
import Posix
import State

/// Cache purges go through the Raft log, and each node purges its cache when it applies the entry.
extension NodeAdminServices {
    func purgeCache(
        _ change: CachePurgeChange, _ completion: @escaping AdminServices.Completion<Void>
    ) {
        let level = change.purge.requiredLevel
        let requiredLevel = FeatureLevelRequirement(
            level: level, feature: level > .second ? "an exact purge" : "a purge")
        propose(.purgeCache(change), needing: [requiredLevel], by: change.author) { result in
            completion(
                result.flatMap { outcome in
                    switch outcome {
                    case .applied, .unchanged: .success(())
                    case .refused(let refusal): .failure(.refused(refusal))
                    case .configured, .keyChanged: preconditionFailure("unexpected outcome of a cache purge")
                    }
                })
        }
    }
}
