import Control
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Returns a response of kube-apiserver that `Tests/run kubernetes -- --record` has saved.
private func recorded(_ name: String) throws -> [UInt8] {
    let tests = "/" + #filePath.split(separator: "/").dropLast(4).joined(separator: "/")
    return try readFile("\(tests)/Corpus/kubernetes/\(name)", limit: 1 << 20)
}

@Suite struct KubernetesListWatchTests {
    private let slices = KubernetesQuery(.endpointSlices, namespace: "shop", services: ["orders", "catalog"])

    private func list(_ query: KubernetesQuery, _ pages: [UInt8]...) throws -> KubernetesListWatch {
        var state = KubernetesListWatch(query)
        for page in pages {
            _ = try state.receive(page[...])
            _ = try state.finishResponse()
        }
        return state
    }

    private func listed() throws -> KubernetesListWatch {
        try list(slices, recorded("slices-1.json"), recorded("slices-2.json"))
    }

    /// Returns the problem of a Service, or else its addresses.
    private func outcome(_ text: String, _ state: KubernetesListWatch) throws -> [String] {
        let service = try #require(KubernetesServicePort(text))
        let query = KubernetesQuery(.services, namespace: "shop", services: ["catalog"])
        let services = try list(query, recorded("services.json"))
        var discovery = KubernetesDiscovery()
        discovery.update([service], [slices: .init(objects: state.objects), query: .init(objects: services.objects)])
        return discovery.problem(of: service).map { [$0] } ?? discovery.addresses[service]!.map(\.description).sorted()
    }

    @Test func listCountsOnlyWhenAllPagesHaveArrived() throws {
        let partial = try list(slices, recorded("slices-1.json"))
        #expect(partial.objects == nil && partial.target.contains("&continue="))
        #expect(try listed().target.contains("watch=true"))
        for page in ["<html>", "{}", #"{"kind":"Status","metadata":{"resourceVersion":"1"},"items":[]}"#] {
            #expect(throws: KubernetesRequestFailure.self) { try list(slices, Array(page.utf8)) }
        }
    }

    @Test func findsPortsByNameAndByTheNumberOfTheService() throws {
        let (state, pods) = (try listed(), ["10.9.0.101:8080", "10.9.0.102:8080"])
        #expect(try outcome("shop/orders:http", state) == pods)
        #expect(try outcome("shop/catalog:80", state) == pods)
        #expect(try outcome("shop/catalog:8080", state) == ["has no TCP port of this number; use one of 80, 9100"])
        #expect(try outcome("shop/orders:web", state) == ["has no TCP port of this name; use one of http, metrics"])
        #expect(try outcome("shop/orders", state) == ["has several ports; name one of http, metrics"])
        #expect(try outcome("shop/other", state) == ["does not exist, or has no EndpointSlices"])
    }

    @Test func followsARollingUpdateInPiecesUntilTheWatchExpires() throws {
        var state = try listed()
        let (events, firstTarget) = (try recorded("rollout.jsonl"), state.target)
        for start in stride(from: 0, to: events.count, by: 999) where try state.receive(events[start...].prefix(999)) {
            #expect(try outcome("shop/orders:http", state).count >= 2)
        }
        #expect(try outcome("shop/orders:http", state) == ["10.9.0.103:8080", "10.9.0.104:8080"])
        #expect(try !state.finishResponse() && state.isWatching && state.target != firstTarget)
        #expect(throws: KubernetesRequestFailure.expired) { try state.receive(recorded("expired.jsonl")[...]) }
    }

    @Test func silentWatchesEndInANewList() throws {
        var state = try listed()
        for _ in 0..<10 {
            #expect(state.isWatching)
            _ = try state.finishResponse()
        }
        #expect(state.target == KubernetesListWatch(slices).target)
    }

    @Test func manyServicesAreFilteredHereInsteadOfInTheRequest() throws {
        let names = Set((1..<1000).map { "service-\($0)" } + ["orders"])
        let query = KubernetesQuery(.endpointSlices, namespace: "shop", services: names)
        let state = try list(query, recorded("slices-1.json"), recorded("slices-2.json"))
        #expect(state.target.utf8.count < 300 && state.objects?.keys.sorted() == ["orders"])
        #expect(try listed().target.contains("orders"))
    }

    @Test func prefersReadyEndpointsAndIPv4() throws {
        var state = try list(
            slices, Array(#"{"kind":"EndpointSliceList","metadata":{"resourceVersion":"1"},"items":[]}"#.utf8))
        func send(_ type: String, _ name: String, _ address: String, _ conditions: String = "") throws -> [String] {
            let event = """
                {"type":"\(type)","object":{"metadata":{"name":"\(name)","resourceVersion":"2","labels":\
                {"kubernetes.io/service-name":"orders"}},"ports":[{"port":80},{"name":"dns","port":53,"protocol":"UDP"}],\
                "endpoints":[{"addresses":["\(address)"],"conditions":{\(conditions)}}]}}

                """
            _ = try state.receive(Array(event.utf8)[...])
            return try outcome("shop/orders", state)
        }
        #expect(try send("ADDED", "a", "10.0.0.1", #""ready":false"#) == [])
        #expect(try send("ADDED", "b", "10.0.0.2", #""ready":false,"serving":false,"terminating":true"#) == [])
        #expect(
            try send("ADDED", "c", "10.0.0.3", #""ready":false,"serving":true,"terminating":true"#) == ["10.0.0.3:80"])
        #expect(try send("ADDED", "d", "fd00::1") == ["[fd00::1]:80"])
        #expect(try send("MODIFIED", "a", "10.0.0.1") == ["10.0.0.1:80"])
        #expect(try send("ADDED", "e", "10.0.0.1") == ["10.0.0.1:80"])
        #expect(try send("DELETED", "a", "10.0.0.1") == ["10.0.0.1:80"])
        #expect(try send("DELETED", "e", "10.0.0.1") == ["[fd00::1]:80"])
    }

    @Test func mutatedEventLeavesAValidTarget() throws {
        var mutator = MessageMutator(seed: 2)
        let (start, event) = (try listed(), Array(try recorded("rollout.jsonl").prefix { $0 != 10 }))
        for _ in 0..<200 {
            var (state, bytes) = (start, event)
            mutator.mutate(&bytes)
            _ = try? state.receive((bytes + [10])[...])
            #expect(state.target.utf8.allSatisfy { 0x21...0x7e ~= $0 })
        }
    }
}
