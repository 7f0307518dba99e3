import FoundationEssentials
import HTTP
import Model
import Posix
import TLS

/// An ACME server in memory. It follows RFC 8555 unless `misbehavior` replaces a response.
final class SimulatedACMEServer {
    typealias Reply = Result<HTTPClientResponse, HTTPClientError>

    struct Payload: Decodable {
        var identifiers: [[String: String]]?
        var profile: String?
        var replaces: String?
        var contact: [String]?
        var csr: String?
    }

    struct Request {
        /// The first segment of the path.
        var resource: String
        var account: String?
        var payload: Payload?
        /// The first identifier of the order that the request concerns.
        var name: String?
        var orderNumber = 0
    }

    struct Order {
        var names: [String]
        var payload: Payload
        var at: Instant
        var validated: Set<Int> = []
        var isInvalid = false
        var chain: String?
    }

    private struct Header: Decodable { var kid: String? }

    static let directory = "https://ca.test/directory"

    var misbehavior: (Request) -> Reply? = { _ in nil }
    /// Decides a validation by the name and the token of its challenge.
    var isPublished: (_ name: String, _ token: String) -> Bool = { _, _ in true }
    /// The start and end of new certificates, in seconds from now.
    var validity: (_ name: String) -> (Int64, Int64) = { _ in (-3600, 90 * 86_400) }
    /// The suggested renewal window, or nil if the server has no renewal information.
    var window: (start: String, end: String)?
    private(set) var orders: [Order] = []
    private(set) var requests: [(request: Request, at: Instant)] = []
    private(set) var accountCount = 0
    private(set) var failedValidations = 0

    func count(_ resource: String) -> Int { requests.count { $0.request.resource == resource } }

    static func reply(_ status: Int, _ body: String, _ fields: [HTTPClientRequest.Field] = []) -> Reply {
        .success(HTTPClientResponse(status: status, fields: fields + [("Replay-Nonce", "n")], body: Array(body.utf8)))
    }

    static func problem(_ kind: String, _ detail: String = "no") -> String {
        #"{"type":"urn:ietf:params:acme:error:\#(kind)","detail":"\#(detail)"}"#
    }

    static func order(_ number: Int, _ status: String, authorizations: Int = 1) -> String {
        let urls = (0..<authorizations).map { #""https://ca.test/authorization/\#(number)/\#($0)""# }.joined(
            separator: ",")
        return """
            {"status":"\(status)","authorizations":[\(urls)],"finalize":"https://ca.test/finalize/\(number)",
            "certificate":"https://ca.test/certificate/\(number)"}
            """
    }

    static func authorization(_ number: Int, _ index: Int = 0, _ status: String, error: String? = nil) -> String {
        let challenges = ["dns-persist-01", "http-01", "dns-01"].map { type in
            """
            {"type":"\(type)","url":"https://ca.test/challenge/\(number)/\(index)","token":"t\(number)-\(index)"
            \(error.map { #","error":\#($0)"# } ?? "")}
            """
        }
        return #"{"status":"\#(status)","challenges":[\#(challenges.joined(separator: ","))]}"#
    }

    func respond(to call: HTTPClientRequest, at now: Instant, _ time: WallTime) -> Reply {
        let path = call.url.target.split(separator: "/").map(String.init)
        let message = try? JSONDecoder().decode([String: String].self, from: Data(call.body))
        func part<Value: Decodable>(_ key: String) -> Value? {
            message?[key].flatMap { Base64.url.decode($0.utf8) }.flatMap {
                try? JSONDecoder().decode(Value.self, from: Data($0))
            }
        }
        var request = Request(resource: path[0], account: (part("protected") as Header?)?.kid, payload: part("payload"))
        let numbers = path.compactMap { Int($0) }
        if let number = numbers.first, !["account", "renewal"].contains(path[0]) {
            guard orders.indices.contains(number) else { return Self.reply(404, Self.problem("malformed")) }
            (request.name, request.orderNumber) = (orders[number].names[0], number)
        } else {
            request.name = request.payload?.identifiers?.first?["value"]
        }
        requests.append((request, now))
        return misbehavior(request) ?? respond(to: request, index: numbers.last ?? 0, at: now, time)
    }

    private func respond(to request: Request, index: Int, at now: Instant, _ time: WallTime) -> Reply {
        let number = request.orderNumber
        switch request.resource {
        case "directory", "moved":
            let renewal = window == nil ? "" : #""renewalInfo":"https://ca.test/renewal","#
            let text = """
                {"newNonce":"https://ca.test/nonce","newAccount":"https://ca.test/new-account",\(renewal)
                "newOrder":"https://ca.test/new-order","meta":{"profiles":{"classic":"","short":""}}}
                """
            return Self.reply(200, text)
        case "new-account":
            accountCount += 1
            return Self.reply(201, "{}", [("Location", "https://ca.test/account/\(accountCount)")])
        case "new-order":
            guard let payload = request.payload, let names = payload.identifiers?.compactMap({ $0["value"] }) else {
                break
            }
            orders.append(Order(names: names, payload: payload, at: now))
            return Self.reply(
                201, status(orders.count - 1), [("Location", "https://ca.test/order/\(orders.count - 1)")])
        case "order": return Self.reply(200, status(number))
        case "authorization":
            let state =
                orders[number].isInvalid ? "invalid" : orders[number].validated.contains(index) ? "valid" : "pending"
            return Self.reply(200, Self.authorization(number, index, state))
        case "challenge":
            if isPublished(orders[number].names[0], "t\(number)-\(index)") {
                orders[number].validated.insert(index)
            } else {
                (orders[number].isInvalid, failedValidations) = (true, failedValidations + 1)
            }
        case "finalize":
            guard orders[number].validated.count == orders[number].names.count,
                let csr = request.payload?.csr.flatMap({ Base64.url.decode($0.utf8) })
            else { return Self.reply(403, Self.problem("orderNotReady")) }
            orders[number].chain = certificate(csr, number, time)
            return Self.reply(200, status(number))
        case "certificate": return Self.reply(200, orders[number].chain ?? "")
        case "renewal":
            return Self.reply(
                200, #"{"suggestedWindow":{"start":"\#(window?.start ?? "")","end":"\#(window?.end ?? "")"}}"#,
                [("Retry-After", "600")])
        default: break
        }
        return Self.reply(200, #"{"status":"valid"}"#)
    }

    private func status(_ number: Int) -> String {
        let order = orders[number]
        let progress = order.chain != nil ? "valid" : order.validated.count == order.names.count ? "ready" : "pending"
        return Self.order(number, order.isInvalid ? "invalid" : progress, authorizations: order.names.count)
    }

    /// Returns a certificate for the key in the request. Nodes do not verify its signature, so it has no real one.
    private func certificate(_ csr: [UInt8], _ number: Int, _ now: WallTime) -> String {
        func der(_ tag: UInt8, _ parts: [UInt8]...) -> [UInt8] {
            let content = Array(parts.joined())
            let (high, low) = (UInt8(content.count >> 8), UInt8(content.count & 0xff))
            let length: [UInt8] = high > 0 ? [0x82, high, low] : low >= 0x80 ? [0x81, low] : [low]
            return [tag] + length + content
        }
        func date(_ offset: Int64) -> [UInt8] {
            let text = WallTime(millisecondsSince1970: now.millisecondsSince1970 + offset * 1000).description
            return der(0x17, Array(text.prefix(19).dropFirst(2).filter(\.isNumber).utf8), [UInt8(ascii: "Z")])
        }
        let keyPrefix: [UInt8] = [0x30, 0x59, 0x30, 0x13]
        let key = Array(csr[(csr.indices.first { csr[$0...].starts(with: keyPrefix) } ?? 0)...].prefix(91))
        let algorithm = der(0x30, der(6, [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2]))
        let subject = der(0x30, der(0x31, der(0x30, der(6, [0x55, 4, 3]), der(0x0c, [0x63]))))
        let hosts = der(0x30, orders[number].names.flatMap { der(0x82, Array($0.utf8)) })
        let extensions = der(
            0x30, der(0x30, der(6, [0x55, 0x1d, 0x11]), der(4, hosts)),
            der(0x30, der(6, [0x55, 0x1d, 0x23]), der(4, der(0x30, der(0x80, [1, 2, 3])))))
        let (start, end) = validity(orders[number].names[0])
        let serial = der(2, [0, 0x80, UInt8(number >> 8), UInt8(number & 0xff)])
        let signed = der(
            0x30, der(0xa0, der(2, [2])), serial, algorithm, subject, der(0x30, date(start), date(end)), subject, key,
            der(0xa3, extensions))
        let text = Data(der(0x30, signed, algorithm, der(3, [0], der(0x30, der(2, [1]), der(2, [1])))))
            .base64EncodedString(options: .lineLength64Characters)
        return "-----BEGIN CERTIFICATE-----\n\(text)\n-----END CERTIFICATE-----\n"
    }
}
