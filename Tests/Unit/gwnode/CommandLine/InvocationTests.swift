import Admin
import Configuration
import HTTP
import Model
import Node
import Posix
import State
import Testing
import gwnode

private func parse(_ line: some StringProtocol) throws(UsageError) -> any Command {
    try CommandList.parse(line.split(separator: " ").map { String($0) })
}

/// A command line, the command that it selects, and the values of all of its fields that are not neutral.
private struct Invocation: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let name: String
    let fields: [String: any Equatable & Sendable]

    init(_ line: String, _ name: String, _ fields: [String: any Equatable & Sendable] = [:]) {
        (testDescription, self.name, self.fields) = (line, name, fields)
    }
}

extension Equatable {
    fileprivate func equals(_ other: Any?) -> Bool { self == other as? Self }
}

private let neutralValues: [any Equatable & Sendable] = [
    false, [String](), AdminClientOptions(addresses: nil, configPath: nil), OutputFormat.table,
    AdminServices.Consistency.linearizable, ReviewOptions(),
]

/// Returns the fields of a command and of its groups of options, except those that are nil or neutral. Reflection lets
/// the commands keep their fields private.
private func fields(of subject: Any) -> [String: Any] {
    var found: [String: Any] = [:]
    for (label, value) in Mirror(reflecting: subject).children {
        let mirror = Mirror(reflecting: value)
        if mirror.displayStyle == .optional && mirror.children.isEmpty { continue }
        if !(value is any Equatable) {
            found.merge(fields(of: value)) { [$0, $1] }
        } else if let label, !neutralValues.contains(where: { $0.equals(value) }) {
            found[label] = value
        }
    }
    return found
}

private func help(_ name: String) -> String {
    HelpText.details(of: CommandList.syntaxes.first { $0.name == name }!)
}

private func admin(_ addresses: AdminAddress...) -> AdminClientOptions {
    AdminClientOptions(addresses: addresses, configPath: nil)
}

private func host(_ name: String, _ port: UInt16) -> HostPort { HostPort(host: name, port: port) }

private let nodeFile = AdminClientOptions(addresses: nil, configPath: "n.json5")
private let json = OutputFormat.json
private let stale = AdminServices.Consistency.stale

@Suite struct InvocationTests {
    private static let accepted: [Invocation] = [
        Invocation("", "help", ["text": HelpText.commonCommands]),
        Invocation("--help", "help", ["text": HelpText.overview]),
        Invocation("help", "help", ["text": HelpText.overview]),
        Invocation("help status", "help", ["text": help("status")]),
        Invocation("help config apply", "help", ["text": help("config apply")]),
        Invocation("help backend", "help", ["text": HelpText.group("backend")]),
        Invocation("config --help", "help", ["text": HelpText.group("config")]),
        Invocation("backend drain --help", "help", ["text": help("backend drain")]),
        Invocation("--version", "version"),
        Invocation("version", "version"),
        Invocation("manual", "manual"),
        Invocation("reference", "reference"),
        Invocation("completions zsh", "completions", ["shell": ShellCompletion.zsh]),
        Invocation("run --config a.json5", "run", ["configPath": "a.json5"]),
        Invocation("run --config=a.json5", "run", ["configPath": "a.json5"]),
        Invocation("run a.json5", "run", ["configPath": "a.json5"]),
        Invocation("reference --schema gateway", "reference", ["schema": NodeOrGatewayFileKind.gateway]),
        Invocation(
            "proxy --listen 127.0.0.1:80 --to 3000 --to http://localhost:3001/,:3002 --print", "proxy",
            [
                "listen": SocketAddress("127.0.0.1:80")!, "printsOnly": true,
                "targets": [host("127.0.0.1", 3000), host("localhost", 3001), host("127.0.0.1", 3002)],
            ]),
        Invocation(
            "proxy --tcp --listen 127.0.0.1:6432 --to 5432", "proxy",
            ["listen": SocketAddress("127.0.0.1:6432")!, "targets": [host("127.0.0.1", 5432)], "isTCP": true]),
        Invocation("demo", "demo", ["basePort": UInt16(8080), "sendsTraffic": true]),
        Invocation("demo --no-traffic", "demo", ["basePort": UInt16(8080)]),
        Invocation("drill", "drill", ["kind": DrillFaultKind.transfer, "count": 5]),
        Invocation(
            "drill --kind kill --count 30 --yes --format json --listener web --host a.test --connections 0", "drill",
            [
                "kind": DrillFaultKind.kill, "count": 30, "isConfirmed": true, "format": json, "listener": "web",
                "host": "a.test", "connections": 0,
            ]),
        Invocation(
            "demo --directory d --base-port=9000", "demo",
            ["directory": "d", "basePort": UInt16(9000), "sendsTraffic": true]),
        Invocation(
            "demo-backend --listen 127.0.0.1:9001 --name b1", "demo-backend",
            ["listen": SocketAddress("127.0.0.1:9001")!, "name": "b1"]),
        Invocation(
            "test a b --file c --junit d", "test", ["paths": ["a", "b"], "gatewayPaths": ["c"], "reportPath": "d"]),
        Invocation("validate a b", "validate", ["paths": ["a", "b"]]),
        Invocation("validate -- --a", "validate", ["paths": ["--a"]]),
        Invocation("status", "status"),
        Invocation("status --json --wide", "status", ["format": json, "isWide": true]),
        Invocation("status -o json", "status", ["format": json]),
        Invocation("members list -o=json", "members list", ["format": json]),
        Invocation("status --watch --format json", "status", ["format": json, "watches": true]),
        Invocation(
            "status --admin 10.0.0.1:8091,gw2.example.org:8091,[fd00::1]:8091", "status",
            [
                "access": admin(
                    .tcp(host("10.0.0.1", 8091)), .tcp(host("gw2.example.org", 8091)), .tcp(host("fd00::1", 8091)))
            ]),
        Invocation(
            "status --admin unix:/run/gwnode/admin.sock,10.0.0.1:1", "status",
            ["access": admin(.unix(path: "/run/gwnode/admin.sock"), .tcp(host("10.0.0.1", 1)))]),
        Invocation(
            "backend register app web-7 10.0.0.9:80 --weight 3", "backend register",
            [
                "key": BackendRegistrationKey(upstream: "app", id: "web-7"),
                "registration": BackendRegistration(
                    address: SocketAddress("10.0.0.9:80")!, weight: 3, timeToLiveSeconds: 30),
            ]),
        Invocation(
            "backend deregister app web-7", "backend deregister",
            ["key": BackendRegistrationKey(upstream: "app", id: "web-7")]),
        Invocation(
            "explain https://a.org/x", "explain",
            [
                "request": RequestToExplain(
                    method: "GET", url: "https://a.org/x", headers: [], client: IPAddress("192.0.2.1")!)
            ]),
        Invocation(
            "explain PUT http://a.org -H A:1 -H B:2 --client fd00::1 --json", "explain",
            [
                "format": json,
                "request": RequestToExplain(
                    method: "PUT", url: "http://a.org", headers: ["A:1", "B:2"], client: IPAddress("fd00::1")!),
            ]),
        Invocation(
            "route weight /v1 beta 0", "route weight",
            ["edit": RouteWeightEdit(route: "/v1", upstream: "beta", weight: 0)]),
        Invocation("status --stale", "status", ["consistency": stale]),
        Invocation("members list --format json", "members list", ["format": json]),
        Invocation(
            "members add --id 4 --name gw4 --raft 10.0.0.4:8101 --admin 10.0.0.4:8091", "members add",
            [
                "id": 4,
                "document": NewMemberDocument(name: "gw4", raft: "10.0.0.4:8101", admin: "10.0.0.4:8091", votes: true),
            ]),
        Invocation(
            "members add --id 5 --name gw5 --raft gw5:8101 --admin gw5:8091 --learner --ask 10.0.0.1:8091",
            "members add",
            [
                "access": admin(.tcp(host("10.0.0.1", 8091))), "id": 5,
                "document": NewMemberDocument(name: "gw5", raft: "gw5:8101", admin: "gw5:8091", votes: false),
            ]),
        Invocation("members promote gw5", "members promote", ["node": "gw5"]),
        Invocation("members remove 1 --config n.json5", "members remove", ["access": nodeFile, "node": "1"]),
        Invocation("node drain gw1", "node drain", ["node": "gw1"]),
        Invocation("node drain gw1 --wait", "node drain", ["node": "gw1", "waits": true]),
        Invocation("node undrain gw1", "node undrain", ["node": "gw1"]),
        Invocation("keys list", "keys list", ["prefix": ""]),
        Invocation(
            "keys list a/ --stale --format json", "keys list", ["prefix": "a/", "format": json, "consistency": stale]),
        Invocation("keys get a/b", "keys get", ["key": KeyValueKey("a/b")!]),
        Invocation(
            "keys put a b --if-absent", "keys put",
            [
                "key": KeyValueKey("a")!, "value": KeyValueInputArgument.text("b"),
                "condition": KeyValueChange.Condition.absent,
            ]),
        Invocation(
            "keys put a --file f --if-revision 3", "keys put",
            [
                "key": KeyValueKey("a")!, "value": KeyValueInputArgument.file("f"),
                "condition": KeyValueChange.Condition.unchangedSince(KeyValueRevision(3)),
            ]),
        Invocation(
            "keys delete a", "keys delete", ["key": KeyValueKey("a")!, "condition": KeyValueChange.Condition.any]),
        Invocation("consumers password anna", "consumers password", ["name": "anna"]),
        Invocation("consumers sign-out staff --all", "consumers sign-out", ["name": "staff", "isWholeProvider": true]),
        Invocation("consumers password anna --remove", "consumers password", ["name": "anna", "removes": true]),
        Invocation("snapshot save f --stale", "snapshot save", ["file": "f", "consistency": stale]),
        Invocation("snapshot show f", "snapshot show", ["file": "f"]),
        Invocation(
            "snapshot restore f --config n.json5 --token t --yes", "snapshot restore",
            [
                "file": "f", "configPath": "n.json5", "token": "t", "keySource": BackupKeySource.automatic,
                "isConfirmed": true,
            ]),
        Invocation("force-new-cluster --config n.json5", "force-new-cluster", ["configPath": "n.json5"]),
        Invocation("leader transfer", "leader transfer"),
        Invocation("leader transfer --to gw2", "leader transfer", ["node": "gw2"]),
        Invocation("config show --stale", "config show", ["consistency": stale]),
        Invocation("config show --revision 3", "config show", ["revision": ConfigurationRevision(3)]),
        Invocation("config history --format json", "config history", ["format": json]),
        Invocation("config diff", "config diff"),
        Invocation(
            "config diff --from 2 --to=4", "config diff",
            ["from": ConfigurationRevision(2), "to": ConfigurationRevision(4)]),
        Invocation(
            "config diff g.json5 --stale --exit-code", "config diff",
            ["paths": ["g.json5"], "consistency": stale, "failsIfDifferent": true]),
        Invocation("config rollback", "config rollback"),
        Invocation(
            "config rollback 3 --if-revision 5", "config rollback",
            ["revision": ConfigurationRevision(3), "ifRevision": ConfigurationRevision(5)]),
        Invocation("events --follow", "events", ["follows": true]),
        Invocation(
            "config apply g.json5 --if-revision 4", "config apply",
            ["paths": ["g.json5"], "ifRevision": ConfigurationRevision(4)]),
        Invocation(
            "config apply - --message release-7", "config apply",
            ["paths": ["-"], "message": "release-7", "readsStandardInput": true]),
        Invocation("backend list --config n.json5", "backend list", ["access": nodeFile]),
        Invocation(
            "backend enable 10.0.0.1:80", "backend enable",
            ["mode": BackendAdminMode.enabled, "address": BackendAddress("10.0.0.1:80")!]),
        Invocation(
            "backend drain a 10.0.0.1:80", "backend drain",
            ["mode": BackendAdminMode.draining, "upstream": "a", "address": BackendAddress("10.0.0.1:80")!]),
        Invocation(
            "backend disable a [::1]:80", "backend disable",
            ["mode": BackendAdminMode.disabled, "upstream": "a", "address": BackendAddress("[::1]:80")!]),
    ]

    private static let refused: [(String, String)] = [
        ("statsu", "unknown command \"statsu\"; did you mean status?"),
        ("convert a --auth b=key --backend-checks b", "--auth and --backend-checks can name each scheme only once"),
        ("convert a --part main", "--part cannot be main, because the output is a part"),
        (
            "reload",
            "unknown command \"reload\"; use `gwnode config apply FILE` for a gateway file or `gwnode upgrade` for a "
                + "node file; certificates reload automatically"
        ),
        ("run a --config b", "FILE and --config cannot be used together"),
        ("xyzzy", "unknown command \"xyzzy\"; see `gwnode help`"),
        ("\u{1b}[2J", "unknown command \"\\u{1b}[2J\"; see `gwnode help`"),
        ("config", "config needs a subcommand: show, apply, edit, history, diff, rollback, parts, remove"),
        ("config aply f", "unknown command \"config aply\"; did you mean config apply?"),
        ("status --fromat json", "unknown option \"--fromat\" for status; did you mean --format?"),
        ("status -x", "unknown option \"-x\" for status; see `gwnode help status`"),
        ("status --format yaml", "--format yaml is unknown; use table or json"),
        ("status --format", "--format needs a value: --format table|json"),
        ("status --format=", "--format needs a value: --format table|json"),
        ("status --watch=1", "--watch takes no value"),
        ("status --watch --watch", "--watch is given twice"),
        ("status now", "unexpected argument \"now\"; usage: gwnode status"),
        (
            "status --admin 8091",
            "--admin: \"8091\" is not an address; use HOST:PORT, such as 127.0.0.1:8091, or unix:PATH"
        ),
        (
            "status --admin 127.0.0.1:8091,",
            "--admin: \"\" is not an address; use HOST:PORT, such as 127.0.0.1:8091, or unix:PATH"
        ),
        ("status --admin a:1 --config b", "--admin and --config cannot be used together"),
        ("run", "run needs --config FILE, the node file"),
        ("proxy --listen :8080", "proxy needs --to HOST:PORT, the server to forward to"),
        ("proxy --to web", "--to web is not HOST:PORT, as in 127.0.0.1:3000 or localhost:3000"),
        ("proxy --to 3000 --listen web:80", "--listen web:80 is not [IP]:PORT, as in :8080 or 127.0.0.1:8080"),
        ("requests --status 6xx", "invalid --status; use codes or classes, such as 502 or 4xx,5xx"),
        ("reference --schema route", "--schema route is unknown; use node or gateway"),
        ("demo --base-port 80", "--base-port 80 is not a number from 1024 to 65502"),
        ("demo --base-port 65503", "--base-port 65503 is not a number from 1024 to 65502"),
        ("demo-backend --name b1", "demo-backend needs --listen IP:PORT"),
        ("demo-backend --listen here --name b1", "--listen here is not IP:PORT, such as 127.0.0.1:9001"),
        ("config apply", "config apply needs more arguments; usage: gwnode config apply FILE..."),
        (
            "config apply f --if-revision last",
            "--if-revision last is not a revision number; see `gwnode config history`"
        ),
        ("completions csh", "no completions for csh; use bash, zsh, fish"),
        ("config rollback first", "REVISION first is not a revision number; see `gwnode config history`"),
        ("config diff --prune", "--prune needs the files that would be applied"),
        ("config diff f --to 3", "--to and FILE cannot be used together"),
        ("backend drain", "backend drain needs more arguments; usage: gwnode backend drain [UPSTREAM] ADDRESS"),
        ("backend drain app", "app is not an address such as 10.0.0.1:8080 or [fd00::1]:8080"),
        ("members", "members needs a subcommand: list, add, promote, demote, remove, secure"),
        ("node", "node needs a subcommand: drain, undrain"),
        ("node drain", "node drain needs more arguments; usage: gwnode node drain NODE"),
        ("members add --name gw4", "members add needs --id; see `gwnode help members add`"),
        ("members add --id 0 --name gw4", "--id 0 is not a number from 1 to 65535"),
        (
            "members add --id 4 --name gw4 --raft 8101 --admin 10.0.0.4:8091",
            "--raft 8101 is not HOST:PORT, such as 10.0.0.4:8101"
        ),
        ("drill --kind burn", "--kind burn is unknown; use kill, stop, cut, transfer"),
        ("drill --connections 201", "--connections 201 is not a number from 0 to 200"),
        ("drill --host a/b", "--host a/b is not a host name, such as shop.example.org"),
        ("drill --count 0", "--count 0 is not a number from 1 to 1000"),
        ("members remove", "members remove needs more arguments; usage: gwnode members remove NODE"),
        ("keys put a", "keys put needs VALUE or --file FILE, not both"),
        ("keys put a b --file f", "keys put needs VALUE or --file FILE, not both"),
        ("keys put a b --if-absent --if-revision 1", "--if-absent and --if-revision cannot be used together"),
        ("help statsu", "unknown command \"statsu\"; did you mean status?"),
    ]

    @Test(arguments: accepted)
    fileprivate func accepts(_ expected: Invocation) throws {
        let command = try parse(expected.testDescription)
        #expect(type(of: command).syntax.name == expected.name)
        let parsed = fields(of: command)
        #expect(Set(parsed.keys) == Set(expected.fields.keys))
        for (name, value) in expected.fields {
            let isEqual = value.equals(parsed[name])
            #expect(isEqual, "\(name) is \(parsed[name] ?? "missing"), not \(value)")
        }
    }

    @Test(arguments: refused)
    fileprivate func refuses(_ line: String, _ message: String) {
        #expect(throws: UsageError(message)) { try parse(line) }
    }

    @Test(arguments: CommandList.syntaxes.flatMap { $0.examples.map(\.line) })
    func everyExampleIsAccepted(_ example: String) throws {
        _ = try parse(example.prefix { $0 != ">" }.drop { $0 != " " })
    }
}
