import Gateway
import Posix

/// Consumers count on all nodes as soon as the cluster has agreed on them.
extension NodeServices {
    func changeConsumer(_ change: ConsumerChange, _ completion: @escaping AdminServices.Completion<Void>) {
        let need = LevelNeed(level: .second, what: "a consumer")
        propose(.changeConsumer(change), needing: [need], by: change.author) { result in
            completion(
                result.flatMap { outcome in
                    switch outcome {
                    case .applied, .unchanged: .success(())
                    case .refused(let refusal): .failure(.refused(refusal))
                    case .configured, .keyChanged: preconditionFailure("a consumer is changed or refused")
                    }
                })
        }
    }
}
