import HTTP
import Posix

/// An element of one of the gateway file's lists.
struct Entry {
    var value: Members
    /// The first is cited in a comment. The entry is also the place for what is unconverted in any of them.
    var sources: [Directive]
}

/// The gateway file and the next steps, as the converters fill them in.
final class Draft {
    var settings = Members()
    var addresses: [Entry] = []
    var listeners: [Entry] = []
    var compiler: RuleCompiler
    let reader: SourceReader
    var setup = Setup()
    private(set) var upstreams: [Entry] = []
    private(set) var routes: [Route] = []
    private var clientTimeouts: [String: Milliseconds] = [:]
    private var (listenerNames, upstreamNames) = (Names(), Names())

    init(_ reader: SourceReader) { (self.reader, compiler) = (reader, RuleCompiler(lines: reader.directives)) }

    /// - Parameter addresses: Nil stands for all addresses.
    func addListener(_ name: String, port: String, addresses: [String?], _ more: Members, sources: [Directive])
        -> String
    {
        let (name, port) = (listenerNames.unique(name), Int(port).map(Setting.number) ?? .text(port))
        let addresses = addresses.contains(nil) ? nil : Setting.texts(addresses.compactMap(\.self))
        listeners.append(
            Entry(value: ["name": .text(name), "port": port, "addresses": addresses] + more, sources: sources))
        return name
    }

    func addUpstream(_ name: String, _ more: Members, source: Directive) -> String {
        let name = upstreamNames.unique(name)
        upstreams.append(Entry(value: ["name": .text(name)] + more, sources: [source]))
        return name
    }

    func addRoutes(for rules: [Rule], in match: Match) {
        if !match.listeners.isEmpty { routes += compiler.routes(for: rules, in: match) }
    }

    /// The gateway has one set of these timeouts, so the longest wins.
    func raiseClientTimeout(_ key: String, to time: Milliseconds?) {
        clientTimeouts[key] = [clientTimeouts[key], time].compactMap(\.self).max()
        settings["clients", "timeouts"] =
            Members(clientTimeouts.sorted { $0.key < $1.key }.map { ($0, $1.timeout) }).unlessEmpty
    }

    /// Returns `allow` and `deny` of a TCP listener, for rules that either refuse a connection or finish with no action.
    func accessList(for rules: [Rule], on listener: String) -> Members {
        let routes = compiler.routes(for: rules, in: Match(listeners: [listener]))
        if routes.count > 1 {
            rules[0].source.fail("a TCP listener admits clients only by address, from up to 256 networks")
        }
        return routes[0].action.refuses ? AccessList(only: []).members : routes[0].action.access.members
    }

    /// Returns how to change a request header, or nil if the gateway takes care of it.
    ///
    /// - Parameter value: A template, or nil if the original's value has no equivalent.
    func requestHeaderEdit(_ change: HeaderChanges.Change, _ name: String, _ value: String?, from source: Directive)
        -> ((inout Action) -> Void)?
    {
        let (key, isFixed) = (name.lowercased(), value?.contains("{") == false && change != .remove)
        if key == "host", !isFixed, value?.hasPrefix("{host}") != true {
            source.fail("Host can only be the client's or a fixed one")
        }
        if key == "host" && !isFixed
            || key.isOne(
                of:
                    "x-forwarded-for x-forwarded-proto x-forwarded-host x-real-ip forwarded x-request-id upgrade connection"
            )
        {
            // A scheme under a condition is taken to be the one that the client used.
            let isStated =
                isFixed && source.wordsBeforeCondition == source.arguments || value?.contains("{header}") == true
            source.drop("the gateway sets these headers itself")
            if key.hasPrefix("x-"), isStated {
                source.report("the gateway sets this header from what it sees; see `clients.trustedProxies`")
            }
            return nil
        }
        guard let value else {
            // Otherwise a client could supply the value that the backend trusts.
            source.report("the value has no placeholder, so the header is removed; see docs/traffic/rewriting.md")
            return { $0.requestHeaders.apply(.remove, name) }
        }
        let setting = setup.hidingSecret(value, named: name, from: source.used())
        return key == "host"
            ? { $0.settings["rewrite", "host"] = setting } : { $0.requestHeaders.apply(change, name, setting) }
    }
}

extension Setting {
    static var largestBody: Setting { "1024TiB" }

    static func backend(_ address: String, weight: Int, isBackup: Bool) -> Setting {
        let more: Members = ["weight": weight == 1 ? nil : .number(weight), "backup": isBackup ? true : nil]
        return more.pairs.isEmpty ? .text(address) : .object(["address": .text(address)] + more)
    }

    /// Returns nil for the gateway's default, which depends on the protocol.
    static func algorithm(_ name: String, isHTTP: Bool) -> Setting? {
        name == (isHTTP ? "round-robin" : "least-connections") ? nil : .text(name)
    }

    /// The originals accept a PROXY header from anybody.
    static func anyProxy(for line: Directive) -> Setting {
        line.report("any client can state another address; put your load balancers into `proxyProtocolFrom`")
        return .list(IPNetwork.everyone.map { .text($0.description) })
    }
}

/// Makes valid names, which stay as close to the original ones as they can.
struct Names {
    private var counts: [String: Int] = [:]

    static func valid(_ text: String) -> String {
        let bytes = text.utf8.map { $0.isASCIILetterOrDigit || "_.".utf8.contains($0) ? $0 : UInt8(ascii: "-") }
        let name = String(word: bytes.drop { !$0.isASCIILetterOrDigit }.prefix(56))
        return name.isEmpty ? "default" : name
    }

    mutating func unique(_ text: String) -> String {
        let base = Self.valid(text)
        var name = base
        while counts[name] != nil {
            counts[base, default: 1] += 1
            name = "\(base)-\(counts[base, default: 1])"
        }
        counts[name] = 1
        return name
    }
}
