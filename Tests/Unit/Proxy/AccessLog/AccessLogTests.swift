import Glibc
import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Tests the access log with a real worker.
@Suite struct AccessLogTests {
    @Test func combinedFormatLogsClientRequestAndResult() throws {
        let log = try TestLog(.combined)
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], options: log.options)
        let fields = "User-Agent: test/1.0\r\nReferer: http://a.example/b?c\r\n"
        _ = try gateway.connect().get("/a/../b?c=d", fields: fields)
        let parts = try #require(log.lines(1, gateway).first).split(separator: " ")
        #expect(parts[0] == "127.0.0.1" && parts[1] == "-" && parts[2] == "-")
        #expect(parts[3].first == "[" && parts[3].count == 21 && parts[4] == "+0000]")
        let rest = parts[5...].dropLast().joined(separator: " ")
        #expect(
            rest == "\"GET /b?c=d HTTP/1.1\" 200 3 \"http://a.example/b?c\" \"test/1.0\" \(backend.address)")
        let seconds = parts.last!.split(separator: ".")
        #expect(seconds.count == 2 && Int(seconds[0]) != nil && seconds[1].count == 6 && Int(seconds[1]) != nil)
    }

    @Test func commonFormatOmitsHeaderFields() throws {
        let log = try TestLog(.common)
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], options: log.options)
        _ = try gateway.connect().get(fields: "User-Agent: x\r\nReferer: y\r\n")
        let line = try #require(log.lines(1, gateway).first)
        #expect(line.contains("] \"GET / HTTP/1.1\" 200 3 \(backend.address) "))
        #expect(!line.contains("x") && !line.contains("y"))
    }

    @Test func jsonLineIsAnObject() throws {
        let start = Instant.now()
        let log = try TestLog(.json)
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], options: log.options)
        let oldClient = try gateway.connect()
        try oldClient.send("GET /x HTTP/1.0\r\n\r\n")
        _ = try oldClient.readMessage()
        _ = try gateway.connect().get("/\"\\#", fields: "User-Agent: a\"b\\c\u{e9}\t\r\n")
        let client = try gateway.connect()
        _ = try client.get("/y", fields: "Referer: a\"b\\c\u{e9}\td\r\nUser-Agent: e\r\n")
        let lines = try log.lines(3, gateway)
        let texts = try lines.map { try JSON5Parser.parse(Array($0.utf8)) }
        #expect(texts.count == 3)
        let old = "\"request\":\"GET /x HTTP/1.0\",\"host\":\"\",\"status\":200,\"bytes\":3"
        #expect(lines.contains { $0.contains(old) })
        #expect(lines.contains { $0.contains("\"request\":\"GET /\\u0022") && $0.contains("\"status\":400") })
        let last = try #require(lines.first { $0.contains("GET /y ") })
        #expect(
            last.contains(
                "\"referer\":\"a\\u0022b\\u005cc\\u00c3\\u00a9\\u0009d\",\"userAgent\":\"e\",\"requestId\":\""))
        #expect(last.contains("\"host\":\"test\",\"status\":200,\"bytes\":3,\"complete\":true,\"seconds\":"))
        let fields: [Substring] = last.split(separator: ",")
        let time = try #require(fields.first { $0.hasPrefix("\"seconds\":") })
        let seconds = try #require(Double(String(time.dropFirst(10))))
        #expect(seconds <= (Instant.now() - start).seconds)
        #expect(last.contains("\"backend\":\"\(backend.address)\""))
    }

    /// Bytes from a client must not be able to end a line or a quoted string, or to send control sequences to a
    /// terminal.
    @Test(arguments: AccessLogFormat.allCases)
    func hostileBytesAreEscaped(format: AccessLogFormat) throws {
        let log = try TestLog(format)
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], options: log.options)
        var hostile = Array("GET /\" 200 9 \"\\".utf8)
        hostile += [0x1b, 0x5b, 0x32, 0x4a, 0x00, 0x7f, 0x80, 0xff]
        hostile += Array("\r\n127.0.0.1 - - forged\r\n\r\n".utf8)
        let rejected = try gateway.connect()
        try rejected.send(hostile)
        #expect(try rejected.readMessage().status == 400)
        var agent = Array("GET /ok HTTP/1.1\r\nHost: a\r\nReferer: \"\\".utf8)
        agent += [0x80, 0xff, 0x09, 0x41]
        agent += Array("\r\nUser-Agent: \" \"\r\n\r\n".utf8)
        let accepted = try gateway.connect()
        try accepted.send(agent)
        #expect(try accepted.readMessage().status == 200)
        _ = try log.lines(2, gateway)
        let bytes = log.bytes
        #expect(bytes.allSatisfy { 0x20...0x7e ~= $0 || $0 == 0x0a })
        #expect(bytes.count { $0 == 0x0a } == 2)
        let quotes = bytes.count { $0 == UInt8(ascii: "\"") }
        switch format {
        case .common: #expect(quotes == 4)
        case .combined: #expect(quotes == 12)
        case .extended: #expect(quotes == 24)
        case .json: for line in try log.lines(2, gateway) { _ = try JSON5Parser.parse(Array(line.utf8)) }
        }
    }

    @Test func truncatesLongValues() throws {
        let log = try TestLog(.combined)
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], options: log.options)
        let long = String(repeating: "a", count: 6000)
        let wide = String(repeating: "\"", count: 6000)
        _ = try gateway.connect().get("/\(long)", fields: "Referer: \(wide)\r\nUser-Agent: \(long)\r\n")
        _ = try gateway.connect().get("/x/../\(long)?\(long.prefix(1500))")
        let method = String(repeating: "M", count: 6000)
        let client = try gateway.connect()
        try client.send("\(method) / HTTP/1.1\r\nHost: a\r\nReferer: \(wide)\r\nUser-Agent: \(wide)\r\n\r\n")
        #expect(try client.readMessage().status == 200)
        for line in try log.lines(3, gateway) {
            #expect(line.utf8.count < 2200 && line.contains("...") && line.contains("HTTP/1.1\" 200 "))
        }
    }

    @Test func logsRequestsWithoutBackendResponse() throws {
        let log = try TestLog(.json)
        let silentBackend = try TestBackend { wire, backend in
            backend.record(try wire.readMessage())
            _ = try wire.readToEnd()
        }
        var configuration = TestGateway.configuration([silentBackend.address], path: "/mute")
        let gateway = try TestGateway(configuration, options: log.options)
        let slow = try gateway.connect()
        #expect(try slow.get("/nowhere").status == 404)
        do {
            let lost = try gateway.connect()
            try lost.send("GET /mute HTTP/1.1\r\nHost: a\r\n\r\n")
            #expect(gateway.wait { silentBackend.requests.count == 1 })
            lost.resetOnClose()
        }
        // On a keep-alive connection the head timeout starts with the first byte of the head, however late that
        // arrives.
        configuration.clients.timeouts.requestHead = .milliseconds(100)
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        try slow.send("GET / HT")
        #expect(try slow.readMessage().status == 408)
        let lines = try log.lines(3, gateway)
        #expect(
            lines.contains {
                $0.contains("GET /nowhere ") && $0.contains("\"status\":404")
                    && $0.hasSuffix("\"reason\":\"no-route\"}")
            })
        #expect(
            lines.contains {
                $0.contains("\"request\":\"\",\"host\":\"\",\"status\":408") && $0.hasSuffix(":\"request-timeout\"}")
            })
        let lost = try #require(lines.first { $0.contains("GET /mute ") })
        #expect(lost.contains("\"status\":499,\"bytes\":0,\"complete\":false"))
        #expect(
            lost.contains("\"backend\":\"\(silentBackend.address)\"") && lost.hasSuffix("\"reason\":\"client-gone\"}"))
        // Closing an idle connection is not a request and logs no line.
        #expect(lines.count == 3)
    }

    @Test func byteCountCoversOnlyTheBody() throws {
        let log = try TestLog(.json)
        let body = String(repeating: "x", count: 3_000_000)
        let backend = try TestBackend(responding: { request in
            if request.startLine.contains("/chunked") {
                return "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
            }
            if request.startLine.contains("/cut") {
                return "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 9\r\n\r\nhello\r\n\r\n0123456789"
            }
            let isHead = request.startLine.hasPrefix("HEAD ")
            return "HTTP/1.1 200 OK\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(isHead ? "" : body)"
        })
        let gateway = try TestGateway([backend.address], options: log.options)
        let client = try gateway.connect()
        #expect(try client.get("/long").body.count == body.utf8.count)
        #expect(try client.get("/chunked").text == "hello")
        try client.send("HEAD /head HTTP/1.1\r\nHost: a\r\n\r\n")
        _ = try client.readMessage(hasBody: false)
        let lines = try log.lines(3, gateway)
        #expect(lines.contains { $0.contains("/long") && $0.contains("\"bytes\":3000000,\"complete\":true") })
        #expect(lines.contains { $0.contains("/chunked") && $0.contains("\"bytes\":5,\"complete\":true") })
        #expect(lines.contains { $0.contains("/head") && $0.contains("\"bytes\":0,\"complete\":true") })
    }

    @Test func truncatedResponseIsLoggedAsIncomplete() throws {
        let log = try TestLog(.json)
        let backend = try TestBackend { wire, _ in
            _ = try wire.readMessage()
            try wire.send("HTTP/1.1 200 OK\r\nContent-Length: 9000000\r\n\r\n")
            try wire.send([UInt8](repeating: 120, count: 1_000_000))
        }
        let gateway = try TestGateway([backend.address], options: log.options)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        _ = try? client.readToEnd()
        let line = try #require(log.lines(1, gateway).first)
        #expect(line.contains("\"status\":200") && line.contains("\"bytes\":1000000,\"complete\":false"))
        #expect(line.hasSuffix("\"reason\":\"response-cut-short\"}"))
    }

    @Test(arguments: ["", "rest"], ["", "Connection: close\r\n"])
    func anUploadThatIsCutAfterItsSuccessIsLogged(rest: String, field: String) throws {
        let log = try TestLog(.json)
        let backend = try TestBackend { socket, _ in
            _ = try socket.readBytes(through: "half")
            try socket.send("HTTP/1.1 202 Accepted\r\n\(field)Content-Length: 2\r\n\r\nok")
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address], options: log.options)
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: 8\r\n\r\nhalf")
        #expect(try client.readMessage().status == 202)
        try client.send(rest)
        client.shutdownWrite()
        let line = try #require(log.lines(1, gateway).first)
        #expect(line.contains("\"status\":202"))
        #expect(line.hasSuffix(rest.isEmpty ? "\"reason\":\"incomplete-request\"}" : "\"reason\":null}"))
    }

    /// The log shows whether a 502 came from the backend or from the gateway, and why.
    @Test func localResponsesAreLoggedWithReason() throws {
        let log = try TestLog(.json)
        let backend = try TestBackend { wire, _ in
            let request = try wire.readMessage()
            if request.startLine.contains("/own") {
                try wire.send("HTTP/1.1 502 Bad Gateway\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno")
            }
            if request.startLine.contains("/odd") { try wire.send("HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n") }
        }
        let gateway = try TestGateway([backend.address], options: log.options)
        var bytes: [Int] = []
        for path in ["/own", "/broken", "/odd"] {
            let client = try gateway.connect()
            try client.send("POST \(path) HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
            let response = try client.readMessage()
            #expect(response.status == 502)
            bytes.append(response.body.count)
        }
        let lines = try log.lines(3, gateway)
        let reasons = [
            "null", "\"closed-without-response\"", "\"invalid-response: Content-Length is not a decimal number\"",
        ]
        for (line, (reason, count)) in zip(lines, zip(reasons, bytes)) {
            #expect(line.contains("\"bytes\":\(count),\"complete\":true") && line.hasSuffix("\"reason\":\(reason)}"))
        }
        let failures = gateway.stats.failures
        #expect(failures[RequestFailureReason.closedWithoutResponse.rawValue] == 1)
        #expect(failures[RequestFailureReason.invalidResponse.rawValue] == 1 && failures.reduce(0, +) == 2)
    }

    @Test func logsClientAddressFromTrustedProxy() throws {
        let log = try TestLog(.common)
        let backend = try TestBackend(named: "one")
        let policy = ClientPolicy(proxies: TrustedProxies([IPNetwork(IPAddress("127.0.0.1")!, prefixLength: 32)!]))
        let gateway = try TestGateway([backend.address], clients: policy, options: log.options)
        let client = try gateway.connect()
        _ = try client.get(fields: "X-Forwarded-For: 192.0.2.7\r\n")
        _ = try client.get()
        let lines = try log.lines(2, gateway)
        #expect(lines[0].hasPrefix("192.0.2.7 - - ["))
        #expect(lines[1].hasPrefix("127.0.0.1 - - ["))
    }

    @Test(arguments: [(AccessLogFormat.common, " - mobile ["), (.json, ",\"consumer\":\"mobile\",\"reason\":null}")])
    func logsConsumerName(format: AccessLogFormat, expected: String) throws {
        let log = try TestLog(format)
        let backend = try TestBackend(named: "one")
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes = [Route(paths: ["/"], action: .upstream("main"), behavior: RouteBehavior(auth: [.key]))]
        let gateway = try TestGateway(configuration, options: log.options)
        let key = PlaintextAPIKey.random()
        let consumers = APIConsumers.after([("mobile", .put(groups: [])), ("mobile", .add(key))])
        gateway.publish(configuration, consumers: APIConsumerDirectory(consumers))
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        let client = try gateway.connect()
        #expect(try client.get(fields: "apikey: \(key.text)\r\n").status == 200)
        #expect(try client.get().status == 401)
        let lines = try log.lines(2, gateway)
        #expect(lines[0].contains(expected) && !lines[1].contains("mobile"))
    }

    @Test func reopensFileAfterRotation() throws {
        let log = try TestLog(.common)
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], options: log.options)
        let client = try gateway.connect()
        _ = try client.get("/before")
        _ = try log.lines(1, gateway)
        #expect(rename(log.path, log.path + ".1") == 0)
        gateway.pool.reopenAccessLog()
        #expect(gateway.wait { access(log.path, F_OK) == 0 })
        _ = try client.get("/after")
        let lines = try log.lines(1, gateway)
        #expect(lines.count == 1 && lines[0].contains("GET /after "))
    }

    @Test func flushesAllLinesOnShutdown() throws {
        let log = try TestLog(.combined)
        let backend = try TestBackend(named: "one")
        var options = log.options
        options.workers = 2
        let gateway = try TestGateway([backend.address], options: options)
        for client in 0..<8 {
            let wire = try gateway.connect()
            for number in 0..<50 { #expect(try wire.get("/\(client)/\(number)").status == 200) }
        }
        gateway.pool.stop(drainingUntil: .now() + .seconds(20))
        let lines = String(decoding: log.bytes, as: UTF8.self).split(separator: "\n")
        #expect(lines.count == 400)
        let requests: Set<String> = Set(lines.map { String($0.split(separator: "\"")[1]) })
        for client in 0..<8 {
            for number in 0..<50 { #expect(requests.contains("GET /\(client)/\(number) HTTP/1.1")) }
        }
        #expect(gateway.pool.statistics.accessLogDropped == 0)
    }

    /// Clients are still served when nothing reads the log.
    @Test func dropsAndCountsLinesWhenQueueIsFull() throws {
        let log = try TestLog(.combined, queueBytes: 4096, isPipe: true)
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], options: log.options)
        let client = try gateway.connect()
        // The lines add up to more than the 64 KB pipe and the queue can hold.
        let path = "/" + String(repeating: "a", count: 500)
        for _ in 0..<400 { #expect(try client.get(path).status == 200) }
        #expect(gateway.pool.statistics.accessLogDropped > 0)
        gateway.pool.stop(drainingUntil: .now() + .seconds(20))
        withExtendedLifetime(log) {}
    }

    /// The pipe has no reader at first. The gateway does not block on it, and delivers the early lines once a reader
    /// opens it.
    @Test func pipeWithoutReaderDoesNotBlock() throws {
        let log = try TestLog(AccessLogContentSettings(format: .common), isPipe: true, hasReader: false)
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], options: log.options)
        #expect(try gateway.connect().get("/early").status == 200)
        let reader = FileDescriptor(owning: open(log.path, O_RDONLY | O_NONBLOCK | O_CLOEXEC))
        var buffer = [UInt8](repeating: 0, count: 4096)
        let descriptor = reader.raw
        var count = 0
        _ = gateway.wait {
            count = read(descriptor, &buffer, buffer.count)
            return count > 0
        }
        #expect(String(decoding: buffer[..<max(0, count)], as: UTF8.self).contains("GET /early "))
        gateway.pool.stop(drainingUntil: .now() + .seconds(20))
    }

    @Test func samplesSuccessesAndAlwaysLogsErrors() throws {
        let none = try TestLog(AccessLogContentSettings(format: .json, successPercent: 0))
        let some = try TestLog(AccessLogContentSettings(format: .common, successPercent: 25))
        let backend = try TestBackend(responding: { request in
            let status = request.startLine.contains("/bad") ? "500 Bad" : "200 OK"
            return "HTTP/1.1 \(status)\r\nContent-Length: 0\r\n\r\n"
        })
        for log in [none, some] {
            let gateway = try TestGateway([backend.address], options: log.options)
            let client = try gateway.connect()
            for _ in 0..<1000 { _ = try client.get("/good") }
            _ = try client.get("/bad")
            let rejected = try gateway.connect()
            try rejected.send("GET / HTTP/1.1\r\n\r\n")
            #expect(try rejected.readMessage().status == 400)
            // The log is flushed once the workers have stopped.
            gateway.pool.stop(drainingUntil: .now() + .seconds(20))
            let lines = String(decoding: log.bytes, as: UTF8.self).split(separator: "\n")
            let status = log === none ? "\"status\":400," : "\" 400 "
            #expect(lines.count { $0.contains("/bad ") } == 1 && lines.count { $0.contains(status) } == 1)
            // With 1000 samples at 25%, a count outside 150...350 occurs once in 10^12 runs.
            let good = lines.count { $0.contains("/good") }
            #expect(log === none ? good == 0 : 150...350 ~= good)
        }
    }

    @Test func startsAndReportsAFileThatCannotBeOpened() throws {
        let options = DataPlaneOptions(
            limits: TestGateway.limits,
            accessLog: AccessLogOptions(
                destination: .file(path: "/nowhere/access.log"), content: AccessLogContentSettings(format: .json)))
        let gateway = try TestGateway([], options: options)
        #expect(gateway.wait { gateway.pool.accessLogFailure?.code == ENOENT })
    }

    @Test(arguments: [AccessLogFormat.combined, .json])
    func credentialsInURLsAreMasked(format: AccessLogFormat) throws {
        let (log, backend) = (try TestLog(format), try TestBackend(named: "one"))
        let gateway = try TestGateway([backend.address], options: log.options)
        let target: String = "/key/a;v=2;jsessionid=abc/b?access_token=abcd&q=keyboard&%74oken=a&next=/x%3Fcode%3D1&all"
        let masked: String = "/key/a;v=2;jsessionid=***/b?access_token=****&q=keyboard&%74oken=*&next=*************&all"
        let client = try gateway.connect()
        #expect(try client.get(target, fields: "Referer: https://a.test/?a=1&Sig=xy\r\n").status == 200)
        #expect(backend.requests.last?.startLine == "GET \(target) HTTP/1.1")
        try client.send("GET /?api_key=abc HTTP/1.1\r\n\r\n")
        #expect(try client.readMessage().status == 400)
        let lines: [String] = try log.lines(2, gateway)
        #expect(lines.first?.contains("GET \(masked) HTTP/1.1") == true)
        #expect(lines.first?.contains("\"https://a.test/?a=1&Sig=**\"") == true)
        #expect(lines.last?.contains("GET /?api_key=*** HTTP/1.1") == true)
    }
}
