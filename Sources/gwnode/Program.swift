import Configuration
import Control
import Glibc
import Node
import Posix
import VirtualIP

/// The program's entry point, which parses the command line and dispatches to the command.
package enum Program {
    /// Runs the program.
    ///
    /// - Parameter arguments: The command-line arguments, without the program name.
    /// - Returns: The exit code of the process.
    package static func main(_ arguments: [String]) -> Int32 {
        InheritedProcessCleanup.reset()
        SystemTrustStore.configure()
        HostResolver.install(DNSConfigurationSources().lookUp)
        // The gateway uses this internal command to start the guard process, which adds and removes its virtual
        // addresses.
        if arguments.first == VirtualIPGuardMain.subcommand,
            let target = VirtualIPGuardTarget(arguments: Array(arguments.dropFirst()))
        {
            return VirtualIPGuardMain.run(target, version: gwnodeVersion)
        }
        // During an upgrade, the old process starts the new process with this internal command.
        if arguments.count == 2, arguments[0] == UpgradeSuccessorProcess.command {
            return RunCommand.takeOver(configPath: arguments[1]).rawValue
        }
        return run(arguments).rawValue
    }

    private static func run(_ arguments: [String]) -> ExitCode {
        do throws(UsageError) {
            return execute(try CLIInvocation(arguments))
        } catch {
            Terminal.writeError(error.description)
            return .usage
        }
    }

    private static func execute(_ invocation: CLIInvocation) -> ExitCode {
        do throws(CommandError) {
            switch invocation {
            case .help(let command):
                Terminal.write(command.map(HelpText.details) ?? HelpText.overview)
                return .success
            case .groupHelp(let group):
                Terminal.write(HelpText.group(group))
                return .success
            case .version:
                Terminal.write("gwnode \(gwnodeVersion)\n")
                return .success
            case .manual:
                Terminal.write(ManualPage.text)
                return .success
            case .reference:
                Terminal.write(ConfigurationReference.markdown)
                return .success
            case .schema(let kind):
                Terminal.write(kind.schema)
                return .success
            case .completions(let shell):
                Terminal.write(shell.script)
                return .success
            case .setup(let command):
                return try command.run(client)
            case .run(let configPath):
                return try RunCommand.start(configPath: configPath)
            case .proxy(let listen, let targets, let directory, let prints, let isTCP):
                return try ProxyCommand.run(
                    listen: listen, to: targets, isTCP: isTCP, directory: directory, printsOnly: prints)
            case .demo(let directory, let basePort, let sendsTraffic):
                return try DemoCommand.start(directory: directory, basePort: basePort, sendsTraffic: sendsTraffic)
            case .demoBackend(let listen, let name):
                return try DemoBackendServer.serve(on: listen, name: name)
            case .validate(let files, let part):
                return try ValidateCommand.run(files, part: part)
            case .status(let access, let format, let consistency, let watch, let wide):
                return try StatusCommand.run(client(access), format, consistency, watch: watch, wide: wide)
            case .showConfiguration(let access, let revision, let consistency, let part, let asJSON):
                return try ConfigurationCommands.show(client(access), revision, consistency, part: part, asJSON: asJSON)
            case .applyConfiguration(let access, let files, let options):
                return try ConfigurationCommands.apply(client(access), files, options)
            case .removePart(let access, let part, let options):
                return try ConfigurationCommands.remove(client(access), part: part, options)
            case .listParts(let access, let format, let consistency):
                return try ConfigurationCommands.listParts(client(access), format, consistency)
            case .listRoutes(let access, let part, let format, let consistency):
                return try RouteCommands.list(client(access), part: part, format, consistency)
            case .listHistory(let access, let format, let consistency, let part):
                return try ConfigurationCommands.history(client(access), format, consistency, part: part)
            case .compareRevisions(let access, let from, let to, let consistency, let exitCode, let part):
                let isSame = try ConfigurationCommands.compare(
                    client(access), from: from, to: to, consistency, part: part)
                return isSame || !exitCode ? .success : .failure
            case .compareFiles(let access, let from, let files, let consistency, let exitCode):
                let isSame = try ConfigurationCommands.compare(client(access), from: from, files, consistency)
                return isSame || !exitCode ? .success : .failure
            case .rollBack(let access, let revision, let expected, let part):
                return try ConfigurationCommands.rollBack(
                    client(access), to: revision, ifRevision: expected, part: part)
            case .top(let access, let format, let once):
                return try TopCommand.run(client(access), format, once: once)
            case .limits(let access, let format):
                return try RateLimitsCommand.run(client(access), format)
            case .events(let access, let format, let consistency, let follow):
                return try EventsCommand.run(client(access), format, consistency, follow: follow)
            case .requests(let access, let format, let query):
                return try RequestsCommand.run(client(access), format, query)
            case .listBackends(let access, let format):
                return try BackendCommands.list(client(access), format)
            case .selectBackend(let access, let backend): return try BackendCommands.select(client(access), backend)
            case .setMode(let access, let mode, let upstream, let address, let isConfirmed):
                return try BackendCommands.setMode(
                    client(access), mode, upstream: upstream, address, isConfirmed: isConfirmed)
            case .putBackend(let access, let backend, let weight, let mustExist, let revision):
                return try BackendCommands.put(
                    client(access), backend, weight: weight, mustExist: mustExist, ifRevision: revision)
            case .explain(let access, let request, let format, let consistency, let files):
                return try RouteCommands.explain(client(access), request, format, consistency, assuming: files)
            case .setRouteWeight(let access, let edit, let revision):
                return try RouteCommands.setWeight(client(access), edit, ifRevision: revision)
            case .register(let access, let key, let registration):
                return try BackendCommands.register(client(access), key, registration)
            case .deregister(let access, let key):
                return try BackendCommands.deregister(client(access), key)
            case .removeBackend(let access, let backend, let revision, let isConfirmed):
                return try BackendCommands.remove(
                    client(access), backend, ifRevision: revision, isConfirmed: isConfirmed)
            case .listMembers(let access, let format):
                return try MemberCommands.list(client(access), format)
            case .addMember(let access, let id, let document):
                return try MemberCommands.add(client(access), id: id, document)
            case .promoteMember(let access, let node):
                return try MemberCommands.promote(client(access), node)
            case .removeMember(let access, let node, let isConfirmed, let isForced):
                return try MemberCommands.remove(client(access), node, isConfirmed: isConfirmed, isForced: isForced)
            case .transferLeadership(let access, let target):
                return try LeaderCommands.transfer(client(access), to: target)
            case .drainNode(let access, let node):
                return try NodeDrainCommands.drain(client(access), node)
            case .undrainNode(let access, let node):
                return try NodeDrainCommands.undrain(client(access), node)
            case .holdAddresses(let access): return try AddressCommands.hold(singleNodeClient(access))
            case .releaseAddresses(let access): return try AddressCommands.release(singleNodeClient(access))
            case .upgrade(let access):
                let usesNodeFile = access.tokenPath == nil && environment.tokenPath == nil && access.certificate == nil
                return try UpgradeCommand.run(
                    singleNodeClient(access), nodeFile: usesNodeFile ? access.configPath : nil)
            case .drill(let access, let kind, let count, let isConfirmed, let format, let clients):
                return try FailoverDrillCommand.run(
                    client(access), kind, count: count, isConfirmed: isConfirmed, format, clients)
            case .makeAuthority(let directory, let days):
                return try CertificateCommands.makeAuthority(in: directory, days: days)
            case .issueCertificates(let directory, let file, let node, let days, let renew):
                return try CertificateCommands.issue(
                    in: directory, nodeFile: file, only: node, days: days, renew: renew)
            case .issueOperatorCertificate(let directory, let file, let name, let days, let renew):
                return try CertificateCommands.issue(
                    in: directory, nodeFile: file, forOperator: name, days: days, renew: renew)
            case .listKeys(let access, let prefix, let format, let consistency):
                return try KeyValueCommands.list(client(access), prefix: prefix, format, consistency)
            case .getKey(let access, let key, let consistency):
                return try KeyValueCommands.get(client(access), key, consistency)
            case .putKey(let access, let key, let value, let condition):
                return try KeyValueCommands.put(client(access), key, value, condition)
            case .deleteKey(let access, let key, let condition):
                return try KeyValueCommands.delete(client(access), key, condition)
            case .listConsumers(let access, let format, let consistency):
                return try ConsumerCommands.list(client(access), format, consistency)
            case .putConsumer(let access, let name, let groups):
                return try ConsumerCommands.put(client(access), name, groups: groups)
            case .removeConsumer(let access, let name):
                return try ConsumerCommands.remove(client(access), name)
            case .makeConsumerKey(let access, let name):
                return try ConsumerCommands.makeKey(client(access), name)
            case .revokeConsumerKey(let access, let name, let key):
                return try ConsumerCommands.revokeKey(client(access), name, key)
            case .setConsumerPassword(let access, let name):
                return try ConsumerCommands.setPassword(client(access), name)
            case .importConsumers(let access, let file, let kind, let groups):
                return try ConsumerCommands.importFile(client(access), file, kind, groups: groups)
            case .signOut(let access, let name, let isWholeProvider):
                return try ConsumerCommands.signOut(client(access), name, isWholeProvider: isWholeProvider)
            case .removeConsumerPassword(let access, let name):
                return try ConsumerCommands.removePassword(client(access), name)
            case .createToken(let access, let name, let request, let format, let directory):
                return try TokenCommands.create(client(access), name, request, format, directory: directory)
            case .listTokens(let access, let format, let consistency):
                return try TokenCommands.list(client(access), format, consistency)
            case .revokeToken(let access, let name):
                return try TokenCommands.revoke(client(access), name)
            case .purgeCache(let access, let document):
                return try CacheCommands.purge(client(access), document)
            case .secrets(let command):
                return try SecretCommands.run(command, client)
            case .saveSnapshot(let access, let file, let consistency, let passphraseFile):
                return try SnapshotCommands.save(client(access), to: file, consistency, passphraseFile: passphraseFile)
            case .showSnapshot(let file, let passphraseFile):
                return try SnapshotCommands.show(file, passphraseFile: passphraseFile)
            case .restoreSnapshot(let file, let configPath, let token, let keySource, let isConfirmed):
                return try SnapshotCommands.restore(
                    file, configPath: configPath, token: token, keySource: keySource, isConfirmed: isConfirmed)
            case .forceNewCluster(let configPath, let isConfirmed):
                let client = try? singleNodeClient(AdminClientOptions(addresses: nil, configPath: configPath))
                return try ForceNewClusterCommand.run(configPath: configPath, isConfirmed: isConfirmed, client: client)
            }
        } catch {
            for line in error.lines { Terminal.writeNotice(printable(line)) }
            return error.code
        }
    }

    private static func client(_ access: AdminClientOptions) throws(CommandError) -> ClusterAdminClient {
        try access.makeClient(environment)
    }

    private static func singleNodeClient(_ access: AdminClientOptions) throws(CommandError) -> ClusterAdminClient {
        try access.makeClient(environment, singleNode: true)
    }

    private static var environment: AdminClientOptions.Environment {
        AdminClientOptions.Environment(
            addresses: environmentVariable("GWNODE_ADMIN"), tokenPath: environmentVariable("GWNODE_TOKEN_FILE"),
            authority: environmentVariable("GWNODE_CA_FILE"))
    }
}
