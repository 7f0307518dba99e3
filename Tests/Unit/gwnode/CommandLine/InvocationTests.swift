import Admin
import Configuration
import HTTP
import Model
import Node
import Posix
import State
import Testing
import gwnode

private let defaultOptions = AdminClientOptions(addresses: nil, configPath: nil)

private func splitArguments(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

@Suite struct InvocationTests {
    private static let accepted: [(String, CLIInvocation)] = [
        ("", .help(nil)),
        ("--help", .help(nil)),
        ("help", .help(nil)),
        ("help status", .help(.status)),
        ("help config apply", .help(.configApply)),
        ("help backend", .groupHelp("backend")),
        ("config --help", .groupHelp("config")),
        ("backend drain --help", .help(.backendDrain)),
        ("--version", .version),
        ("version", .version),
        ("manual", .manual),
        ("reference", .reference),
        ("completions zsh", .completions(.zsh)),
        ("run --config a.json5", .run(configPath: "a.json5")),
        ("run --config=a.json5", .run(configPath: "a.json5")),
        ("run a.json5", .run(configPath: "a.json5")),
        ("reference --schema gateway", .schema(of: .gateway)),
        (
            "proxy --listen 127.0.0.1:80 --to 3000 --to http://localhost:3001/,:3002 --print",
            .proxy(
                listen: SocketAddress("127.0.0.1:80")!,
                to: [
                    HostPort(host: "127.0.0.1", port: 3000), HostPort(host: "localhost", port: 3001),
                    HostPort(host: "127.0.0.1", port: 3002),
                ], directory: nil, prints: true)
        ),
        (
            "proxy --tcp --listen 127.0.0.1:6432 --to 5432",
            .proxy(
                listen: SocketAddress("127.0.0.1:6432")!, to: [HostPort(host: "127.0.0.1", port: 5432)], directory: nil,
                prints: false, isTCP: true)
        ),
        ("demo", .demo(directory: nil, basePort: 8080, sendsTraffic: true)),
        ("demo --no-traffic", .demo(directory: nil, basePort: 8080, sendsTraffic: false)),
        ("drill", .drill(defaultOptions, .transfer, count: 5, isConfirmed: false, .table, .init())),
        (
            "drill --kind kill --count 30 --yes --format json --listener web --host a.test --connections 0",
            .drill(
                defaultOptions, .kill, count: 30, isConfirmed: true, .json,
                .init(listener: "web", host: "a.test", connections: 0))
        ),
        ("demo --directory d --base-port=9000", .demo(directory: "d", basePort: 9000, sendsTraffic: true)),
        (
            "demo-backend --listen 127.0.0.1:9001 --name b1",
            .demoBackend(listen: SocketAddress("127.0.0.1:9001")!, name: "b1")
        ),
        ("validate a b", .validate(files: ["a", "b"])),
        ("validate -- --a", .validate(files: ["--a"])),
        ("status", .status(defaultOptions, .table, .linearizable, watch: false, wide: false)),
        ("status --json --wide", .status(defaultOptions, .json, .linearizable, watch: false, wide: true)),
        ("status -o json", .status(defaultOptions, .json, .linearizable, watch: false, wide: false)),
        ("members list -o=json", .listMembers(defaultOptions, .json)),
        ("status --watch --format json", .status(defaultOptions, .json, .linearizable, watch: true, wide: false)),
        (
            "status --admin 10.0.0.1:8091,gw2.example.org:8091,[fd00::1]:8091",
            .status(
                AdminClientOptions(
                    addresses: [
                        .tcp(HostPort(host: "10.0.0.1", port: 8091)),
                        .tcp(HostPort(host: "gw2.example.org", port: 8091)),
                        .tcp(HostPort(host: "fd00::1", port: 8091)),
                    ], configPath: nil), .table, .linearizable, watch: false, wide: false)
        ),
        (
            "status --admin unix:/run/gwnode/admin.sock,10.0.0.1:1",
            .status(
                AdminClientOptions(
                    addresses: [
                        .unix(path: "/run/gwnode/admin.sock"), .tcp(HostPort(host: "10.0.0.1", port: 1)),
                    ], configPath: nil), .table, .linearizable, watch: false, wide: false)
        ),
        (
            "backend register app web-7 10.0.0.9:80 --weight 3",
            .register(
                defaultOptions, BackendRegistrationKey(upstream: "app", id: "web-7"),
                BackendRegistration(address: SocketAddress("10.0.0.9:80")!, weight: 3, timeToLiveSeconds: 30))
        ),
        (
            "backend deregister app web-7",
            .deregister(defaultOptions, BackendRegistrationKey(upstream: "app", id: "web-7"))
        ),
        (
            "explain https://a.org/x",
            .explain(
                defaultOptions,
                RequestToExplain(method: "GET", url: "https://a.org/x", headers: [], client: IPAddress("192.0.2.1")!),
                .table, .linearizable)
        ),
        (
            "explain PUT http://a.org -H A:1 -H B:2 --client fd00::1 --json",
            .explain(
                defaultOptions,
                RequestToExplain(
                    method: "PUT", url: "http://a.org", headers: ["A:1", "B:2"], client: IPAddress("fd00::1")!), .json,
                .linearizable)
        ),
        (
            "route weight /v1 beta 0",
            .setRouteWeight(defaultOptions, RouteWeightEdit(route: "/v1", upstream: "beta", weight: 0), ifRevision: nil)
        ),
        ("status --stale", .status(defaultOptions, .table, .stale, watch: false, wide: false)),
        ("members list --format json", .listMembers(defaultOptions, .json)),
        (
            "members add --id 4 --name gw4 --raft 10.0.0.4:8101 --admin 10.0.0.4:8091",
            .addMember(
                defaultOptions, id: 4,
                NewMemberDocument(name: "gw4", raft: "10.0.0.4:8101", admin: "10.0.0.4:8091", votes: true))
        ),
        (
            "members add --id 5 --name gw5 --raft gw5:8101 --admin gw5:8091 --learner --ask 10.0.0.1:8091",
            .addMember(
                AdminClientOptions(addresses: [.tcp(HostPort(host: "10.0.0.1", port: 8091))], configPath: nil), id: 5,
                NewMemberDocument(name: "gw5", raft: "gw5:8101", admin: "gw5:8091", votes: false))
        ),
        ("members promote gw5", .promoteMember(defaultOptions, "gw5")),
        (
            "members remove 1 --config n.json5",
            .removeMember(AdminClientOptions(addresses: nil, configPath: "n.json5"), "1", isConfirmed: false)
        ),
        ("node drain gw1", .drainNode(defaultOptions, "gw1")),
        ("node undrain gw1", .undrainNode(defaultOptions, "gw1")),
        ("keys list", .listKeys(defaultOptions, prefix: "", .table, .linearizable)),
        ("keys list a/ --stale --format json", .listKeys(defaultOptions, prefix: "a/", .json, .stale)),
        ("keys get a/b", .getKey(defaultOptions, KeyValueKey("a/b")!, .linearizable)),
        ("keys put a b --if-absent", .putKey(defaultOptions, KeyValueKey("a")!, .text("b"), .absent)),
        (
            "keys put a --file f --if-revision 3",
            .putKey(defaultOptions, KeyValueKey("a")!, .file("f"), .unchangedSince(KeyValueRevision(3)))
        ),
        ("keys delete a", .deleteKey(defaultOptions, KeyValueKey("a")!, .any)),
        ("consumers password anna", .setConsumerPassword(defaultOptions, "anna")),
        ("consumers sign-out staff --all", .signOut(defaultOptions, "staff", isWholeProvider: true)),
        ("consumers password anna --remove", .removeConsumerPassword(defaultOptions, "anna")),
        ("snapshot save f --stale", .saveSnapshot(defaultOptions, file: "f", .stale)),
        ("snapshot show f", .showSnapshot(file: "f")),
        (
            "snapshot restore f --config n.json5 --token t --yes",
            .restoreSnapshot(file: "f", configPath: "n.json5", token: "t", isConfirmed: true)
        ),
        ("force-new-cluster --config n.json5", .forceNewCluster(configPath: "n.json5", isConfirmed: false)),
        ("leader transfer", .transferLeadership(defaultOptions, to: nil)),
        ("leader transfer --to gw2", .transferLeadership(defaultOptions, to: "gw2")),
        ("config show --stale", .showConfiguration(defaultOptions, nil, .stale)),
        ("config show --revision 3", .showConfiguration(defaultOptions, ConfigurationRevision(3), .linearizable)),
        ("config history --format json", .listHistory(defaultOptions, .json, .linearizable)),
        ("config diff", .compareRevisions(defaultOptions, from: nil, to: nil, .linearizable, exitCode: false)),
        (
            "config diff --from 2 --to=4",
            .compareRevisions(
                defaultOptions, from: ConfigurationRevision(2), to: ConfigurationRevision(4), .linearizable,
                exitCode: false)
        ),
        (
            "config diff g.json5 --stale --exit-code",
            .compareFiles(defaultOptions, from: nil, .init(["g.json5"]), .stale, exitCode: true)
        ),
        ("config rollback", .rollBack(defaultOptions, to: nil, ifRevision: nil)),
        (
            "config rollback 3 --if-revision 5",
            .rollBack(defaultOptions, to: ConfigurationRevision(3), ifRevision: ConfigurationRevision(5))
        ),
        ("events --follow", .events(defaultOptions, .table, .linearizable, follow: true)),
        (
            "config apply g.json5 --if-revision 4",
            .applyConfiguration(defaultOptions, .init(["g.json5"]), .init(ifRevision: ConfigurationRevision(4)))
        ),
        (
            "config apply - --message release-7",
            .applyConfiguration(defaultOptions, .init(["-"]), .init(message: "release-7"))
        ),
        (
            "backend list --config n.json5",
            .listBackends(AdminClientOptions(addresses: nil, configPath: "n.json5"), .table)
        ),
        (
            "backend enable 10.0.0.1:80",
            .setMode(defaultOptions, .enabled, upstream: nil, BackendAddress("10.0.0.1:80")!, isConfirmed: false)
        ),
        (
            "backend drain a 10.0.0.1:80",
            .setMode(defaultOptions, .draining, upstream: "a", BackendAddress("10.0.0.1:80")!, isConfirmed: false)
        ),
        (
            "backend disable a [::1]:80",
            .setMode(defaultOptions, .disabled, upstream: "a", BackendAddress("[::1]:80")!, isConfirmed: false)
        ),
    ]

    private static let refused: [(String, String)] = [
        ("statsu", "unknown command \"statsu\"; did you mean status?"),
        (
            "reload",
            "unknown command \"reload\"; use `gwnode config apply FILE` for a gateway file or `gwnode upgrade` for a "
                + "node file; certificates reload automatically"
        ),
        ("run a --config b", "FILE and --config cannot be used together"),
        ("xyzzy", "unknown command \"xyzzy\"; see `gwnode help`"),
        ("\u{1b}[2J", "unknown command \"\\u{1b}[2J\"; see `gwnode help`"),
        ("config", "config needs a subcommand: show, apply, history, diff, rollback, parts, remove"),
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
        ("config diff f --to 3", "--to and FILE cannot be used together"),
        ("backend drain", "backend drain needs more arguments; usage: gwnode backend drain [UPSTREAM] ADDRESS"),
        ("backend drain app", "app is not an address such as 10.0.0.1:8080 or [fd00::1]:8080"),
        ("members", "members needs a subcommand: list, add, promote, remove, secure"),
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
    fileprivate func accepts(_ line: String, _ expected: CLIInvocation) throws {
        #expect(try CLIInvocation(splitArguments(line)) == expected)
    }

    @Test(arguments: refused)
    fileprivate func refuses(_ line: String, _ message: String) {
        #expect(throws: UsageError(message)) { try CLIInvocation(splitArguments(line)) }
    }

    @Test(arguments: CommandName.allCases)
    func everyCommandHasHelpWithin100Columns(_ command: CommandName) throws {
        let text = HelpText.details(of: command)
        #expect(text.contains("\n\nUsage: gwnode \(command.rawValue)"))
        #expect(text.split(separator: "\n").allSatisfy { $0.count <= 100 })
        #expect(HelpText.overview.contains(command.syntax.summary))
    }

    @Test(arguments: CommandName.allCases)
    func everyExampleIsAccepted(_ command: CommandName) throws {
        for example in command.syntax.examples {
            let line = example.line.prefix { $0 != ">" }
            _ = try CLIInvocation(Array(splitArguments(String(line)).dropFirst()))
        }
    }
}
