import Admin
import HTTP
import Model
import Posix

extension NotificationReceiver {
    private static let maxRetryAfter: Nanoseconds = .seconds(900)

    /// Posts `message`, or sends a heartbeat if there is none. The request runs on a thread of its own.
    func send(_ message: NotificationDocument?, completion: @escaping @Sendable (DeliveryFailure?) -> Void) {
        guard let text = url.value, let url = HTTPURL(text) else {
            return completion(DeliveryFailure("this node cannot read a URL from the secret"))
        }
        var request = HTTPClientRequest(.get, url)
        if let message {
            let json = WebhookFormat(url).body(for: message)
            request = HTTPClientRequest(.post, url, fields: [("Content-Type", json.contentType)], body: json.body)
        }
        HTTPClient(caFile: authority).sendAsync(request) { result in
            switch result {
            case .failure(let error): completion(DeliveryFailure("\(error)"))
            case .success(let response) where 200..<300 ~= response.status: completion(nil)
            case .success(let response):
                // The body is left out, because error pages often repeat the URL.
                let delay = response.retryAfter(at: .now(), atMost: Self.maxRetryAfter)
                completion(DeliveryFailure(status: Int(response.status), retryAfter: delay, hasMessage: message != nil))
            }
        }
    }
}
