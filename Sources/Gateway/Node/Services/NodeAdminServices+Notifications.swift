import Admin
import Model
import Posix
import State
import Synchronization

extension NodeAdminServices {
    func localEvents() -> [ClusterEventEntry] { context.problems.localEvents }

    func testNotifications(_ completion: @escaping AdminCompletion<NotificationTestDocument>) {
        let settings = dataPlane.configuration?.notifications ?? NotificationSettings()
        let message = NotificationDocument(testOf: node.cluster, node: node.node.name)
        var requests: [(kind: String, receiver: NotificationReceiver, message: NotificationDocument?)] =
            settings.webhooks.map { webhook in ("webhook", webhook, message) }
        if let heartbeat = settings.heartbeat { requests.append(("heartbeat", heartbeat, nil)) }
        if requests.isEmpty { return completion(.success(NotificationTestDocument(deliveries: []))) }
        guard !context.problems.isTesting.exchange(true, ordering: .relaxed) else {
            return completion(.failure(.notPossible("another test of the notifications is running; try again")))
        }
        let deliveries = requests.map { request in
            NotificationTestDocument.Delivery(kind: request.kind, name: request.receiver.name)
        }
        let progress = Lock((remaining: requests.count, document: NotificationTestDocument(deliveries: deliveries)))
        for (position, request) in requests.enumerated() {
            request.receiver.send(request.message) { failure in
                let (remaining, document) = progress.withLock { progress in
                    progress.document.deliveries[position].failure = failure?.reason
                    progress.remaining -= 1
                    return progress
                }
                guard remaining == 0 else { return }
                context.problems.isTesting.store(false, ordering: .relaxed)
                completion(.success(document))
            }
        }
    }
}
