import Control
import Model
import Posix
import Synchronization
import Testing
import Waiting

@testable import GatewayTestKit

@Suite struct KubernetesRetryTests {
    @Test func aBusyAPISetsTheDelayAndIsAProblemOnlyAfterAWhile() {
        var schedule = KubernetesRetrySchedule()
        var problems: [Bool] = []
        for second: UInt64 in [4, 8, 12] {
            problems.append(schedule.recordBusy(retryAfter: .seconds(4), at: .zero + .seconds(second)))
            #expect(schedule.nextStart == .zero + .seconds(second + 4))
        }
        schedule.recordSuccess()
        problems.append(schedule.recordBusy(retryAfter: nil, at: .zero + .seconds(60)))
        #expect(problems == [false, false, true, false])
    }

    @Test(arguments: [("429 Busy", 1), ("503 Busy\r\nRetry-After: 1", 1), ("503 Down", 2)])
    func aBusyAPIGetsNoSecondList(refusal: String, expectedLists: Int) throws {
        let counts = Lock((lists: 0, watches: 0))
        let api = try TestBackend(responding: { request in
            let isWatch = request.startLine.contains("watch=true")
            counts.withLock { if isWatch { $0.watches += 1 } else if $0.watches < 2 { $0.lists += 1 } }
            let list = #"{"kind":"ServiceList","metadata":{"resourceVersion":"1"},"items":[]}"#
            return isWatch
                ? "HTTP/1.1 \(refusal)\r\nContent-Length: 0\r\n\r\n"
                : "HTTP/1.1 200 OK\r\nContent-Length: \(list.utf8.count)\r\n\r\n\(list)"
        })
        let pki = try TestPKI()
        let kubeconfig = KubeconfigSettings(path: "\(pki.directory)/config", context: nil)
        let text = """
            clusters: [{ name: c, cluster: { server: "http://\(api.address)" } }]
            users: [{ name: u, user: { token: a } }]
            contexts: [{ name: x, context: { cluster: c, user: u } }]
            current-context: x
            """
        try replaceFile(kubeconfig.path, with: Array(text.utf8))
        let query = KubernetesQuery(.services, namespace: "shop", services: ["orders"])
        let watcher = try KubernetesWatcher(query, kubeconfig) {}
        let lists: Int? = eventually { counts.withLock { $0.watches >= 2 ? $0.lists : nil } }
        #expect(lists == expectedLists)
        withExtendedLifetime((watcher, pki, api)) {}
    }
}
