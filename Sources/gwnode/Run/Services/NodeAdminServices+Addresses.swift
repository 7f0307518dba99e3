import Admin
import Raft
import VirtualIP

extension NodeAdminServices {
    func orderAddresses(_ order: LoneHolder.Order, _ completion: @escaping AdminServices.Completion<Void>) {
        let isQueued = raft.inspect { host, status, _ in
            completion(host.loneHolder.follow(order, status).map { .failure(.notPossible($0)) } ?? .success(()))
        }
        if !isQueued { completion(.failure(.overloaded)) }
    }
}
