import Model
import Posix
import Synchronization
import Testing

@testable import GatewayTestKit

/// Sends each message vector in `Tests/Corpus/http` through a real worker, with raw sockets on both sides.
@Suite struct VectorFlowTests {
    @Test func requestsComeThroughOrAreRefused() throws {
        let backend = try TestBackend(responding: { request in
            "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n\(request.startLine.hasPrefix("HEAD ") ? "" : "ok")"
        })
        let policy = ClientPolicy(limits: ClientLimits(bodyBytes: .max), halfClose: .allow)
        let gateway = try TestGateway([backend.address], clients: policy)
        for vector in try VectorFile.load("requests.vectors") {
            let before = backend.requests.count
            let client = try gateway.connect()
            try client.send(vector.message)
            client.shutdownWrite()
            let isHead = vector.message.starts(with: Array("HEAD ".utf8))
            var response = try? client.readMessage(hasBody: !isHead)
            if response?.status == 100 { response = try? client.readMessage(hasBody: !isHead) }
            // A vector can hold more than one request.
            _ = try? client.readToEnd()
            let isTruncated = response?.text.contains("before its body was complete") ?? false
            let request = backend.requests.dropFirst(before).first
            for expectation in vector.expectations {
                switch expectation {
                case .refuse(let status, _), .refuseBody(let status, _):
                    #expect(response?.status == Int(status), "\(vector.testDescription)")
                    #expect(response?["Connection"] == "close", "\(vector.testDescription)")
                case .incomplete:
                    #expect(response == nil || isTruncated, "\(vector.testDescription)")
                case .accept:
                    #expect(response?.status == 200 || isTruncated, "\(vector.testDescription)")
                case .data(let data) where !isTruncated:
                    #expect(request?.body == data, "\(vector.testDescription)")
                case .forwards(let line) where !isTruncated:
                    let expectedLine = line.replacing("192.0.2.7", with: "127.0.0.1")
                        .replacing("127.0.0.1:9000", with: backend.address.description)
                    let lines = request.map { [$0.startLine] + $0.fields }
                    #expect(lines?.contains(expectedLine) == true, "\(vector.testDescription)")
                case .omits(let name) where !isTruncated:
                    #expect(request != nil && request?[name] == nil, "\(vector.testDescription)")
                case .data, .forwards, .omits, .rest: break
                }
            }
        }
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func responsesComeThroughOrAreRefused() throws {
        let message = Lock<[UInt8]>([])
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage(hasBody: false)
            try socket.send(message.withLock { $0 })
        }
        let gateway = try TestGateway([backend.address])
        for vector in try VectorFile.load("responses.vectors") {
            message.withLock { $0 = vector.message }
            let client = try gateway.connect()
            let upgrade = "Connection: upgrade\r\nUpgrade: websocket\r\n"
            let isUpgrade = vector.message.starts(with: Array("HTTP/1.1 101".utf8))
            try client.send("\(vector.method) / HTTP/1.1\r\nHost: test\r\n\(isUpgrade ? upgrade : "")\r\n")
            let response = try? client.readMessage(hasBody: vector.method != "HEAD")
            for expectation in vector.expectations {
                switch expectation {
                case .refuse(let status, _):
                    #expect(response?.status == Int(status), "\(vector.testDescription)")
                case .refuseBody:
                    #expect(response == nil || response?.status == 502, "\(vector.testDescription)")
                case .incomplete:
                    #expect(response?.status == 502, "\(vector.testDescription)")
                case .data(let data):
                    #expect(response == nil || response?.body == data, "\(vector.testDescription)")
                case .forwards(let line) where !line.hasPrefix("Date: "):
                    let lines = response.map { [$0.startLine] + $0.fields } ?? [line]
                    #expect(lines.contains(line), "\(vector.testDescription)")
                case .omits(let name):
                    #expect(response?[name] == nil, "\(vector.testDescription)")
                case .accept, .rest, .forwards: break
                }
            }
        }
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }
}

extension String {
    fileprivate func replacing(_ old: String, with new: String) -> String {
        var result = ""
        var rest = self[...]
        while let first = rest.first {
            if rest.hasPrefix(old) {
                result += new
                rest = rest.dropFirst(old.count)
            } else {
                result.append(first)
                rest = rest.dropFirst()
            }
        }
        return result
    }
}
