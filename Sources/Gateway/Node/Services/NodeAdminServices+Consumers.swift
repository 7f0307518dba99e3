import Admin
import Model
import Posix
import State

/// Changes to consumers go through the Raft log, and take effect on all nodes as soon as they are committed.
extension NodeAdminServices {
    func changeConsumer(_ change: APIConsumerChange, _ completion: @escaping AdminServices.Completion<Void>) {
        let (consumers, limit) = (view.current?.state.consumers.entries, APIConsumers.Limit.consumers(at: .second))
        var requiredLevel = FeatureLevelRequirement(level: .second, feature: "a consumer")
        if case .put = change.change, let consumers, consumers.count >= limit, consumers[change.name] == nil {
            requiredLevel = FeatureLevelRequirement(level: .third, feature: "having more than \(limit) consumers")
        }
        proposeConsumerCommand(.changeConsumer(change), needing: requiredLevel, by: change.author, completion)
    }

    func signOut(_ change: SignOutChange, _ completion: @escaping AdminServices.Completion<Void>) {
        let providers = dataPlane.configuration?.authProviders ?? []
        guard providers.contains(where: { $0.name == change.provider && $0.oidc != nil }) else {
            return completion(.failure(.refused(.consumer(.unknownSignInProvider(change.provider)))))
        }
        let requiredLevel = FeatureLevelRequirement(level: .third, feature: "a sign-out")
        proposeConsumerCommand(.signOut(change), needing: requiredLevel, by: change.author, completion)
    }

    func importConsumers(_ change: APIConsumerImport, _ completion: @escaping AdminServices.Completion<Void>) {
        let requiredLevel = FeatureLevelRequirement(level: .third, feature: "an import of consumers")
        proposeConsumerCommand(.importConsumers(change), needing: requiredLevel, by: change.author, completion)
    }

    private func proposeConsumerCommand(
        _ command: ClusterStateCommand, needing level: FeatureLevelRequirement, by author: String,
        _ completion: @escaping AdminServices.Completion<Void>
    ) {
        propose(command, needing: [level], by: author) { result in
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
