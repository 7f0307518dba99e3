import Admin
import State

/// The admin services for the key-value store. All reads and writes go through the consensus thread, which owns the
/// store.
extension NodeAdminServices {
    var keyServices: AdminServices.KeyValueServices {
        AdminServices.KeyValueServices(
            read: { key, consistency, completion in read(consistency, { $0.state.keys.records[key] }, completion) },
            list: { prefix, consistency, completion in
                // The consensus thread only takes a copy of the key-value store. Listing the matching keys could delay
                // a Raft heartbeat, so that runs on the control thread.
                read(consistency, { $0.state.keys }) { result in
                    if !control({ completion(result.map { $0.listing(prefix: prefix) }) }) {
                        completion(.failure(.overloaded))
                    }
                }
            },
            change: { change, completion in
                propose(.key(change)) { result in
                    completion(
                        result.flatMap { outcome in
                            switch outcome {
                            case .keyChanged(let revision): .success(revision)
                            case .unchanged: .success(nil)
                            case .refused(let refusal): .failure(.refused(refusal))
                            case .applied, .configured: preconditionFailure("unexpected outcome of a key change")
                            }
                        })
                }
            })
    }
}
