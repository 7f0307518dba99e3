import Admin
import Model
import Posix
import State

/// Changes to consumers go through the Raft log, and take effect on all nodes as soon as they are committed.
extension NodeAdminServices {
    func changeConsumer(_ change: APIConsumerChange, _ completion: @escaping AdminServices.Completion<Void>) {
        let requiredLevel = FeatureLevelRequirement(level: .second, feature: "a consumer")
        propose(.changeConsumer(change), needing: [requiredLevel], by: change.author) { result in
            completion(
                result.flatMap { outcome in
                    switch outcome {
                    case .applied, .unchanged: .success(())
                    case .refused(let refusal): .failure(.refused(refusal))
                    case .configured, .keyChanged: preconditionFailure("unexpected outcome of a consumer change")
                    }
                })
        }
    }
}
